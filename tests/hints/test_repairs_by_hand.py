"""Real servers have a problem that a person must repair. After that, the command of the hint shows that it is gone."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
import redis
from tests.kit.backups.commands import PASSWORD, Site
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.loopback.clusters import client, lab, nodes_of, port_of
from tests.kit.loopback.hand_over import hand_over
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError
from shardwright.model.option_words import for_environment
from shardwright.modes.cluster.control.maintenance import ClusterMaintenance
from shardwright.modes.cluster.control.observation.status import look_logged_in

pytestmark = pytest.mark.engine
VERIFY, STATUS = "shardwright verify .", "shardwright status ."


@pytest.fixture(scope="module")
def formed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("repairs")
    with lab(directory, password=PASSWORD, settings={"enable-debug-command": "yes"}) as made:
        yield Site(made, directory, f"repairs-{made.ports[0]}")


@pytest.fixture
def site(formed: Site, monkeypatch: pytest.MonkeyPatch) -> Site:
    monkeypatch.chdir(formed.directory)
    return formed


def replica(site: Site) -> redis.Redis:
    return next(one for port in site.made.ports if (one := client(port, PASSWORD)).role()[0] == "slave")


def epoch(server: redis.Redis) -> int:
    return int(server.execute_command("CLUSTER INFO")["cluster_my_epoch"])


@contextmanager
def deaf(*servers: redis.Redis) -> Iterator[None]:
    """These servers drop all that arrives on the bus, as a firewall would."""
    for server in servers:
        server.execute_command("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -2)
    try:
        yield
    finally:
        for server in servers:
            server.execute_command("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -1)
            for node in nodes_of(server).keys() - {server.execute_command("CLUSTER", "MYID")}:
                server.execute_command("DEBUG", "CLUSTERLINK", "KILL", "ALL", node)  # it would wait for lost answers


def proves_soon(line: str, code: str) -> None:
    """The line is typed until it proves the cluster, without this code."""
    wait_for(lambda: bool(re.search(r"(?m)^\S*\s*proved", told := prints(line))) and f"[{code}]" not in told, code)


def test_a_server_that_refuses_writes(site: Site) -> None:
    primary = site.primaries()[0]
    primary.config_set("min-replicas-to-write", 2)
    printed = prints(VERIFY)
    primary.config_set("min-replicas-to-write", 0)
    assert "NOREPLICAS" in printed
    assert "[canary-refused]" not in succeeds(advised("canary-refused", printed, "shardwright"))


def test_a_wrong_password_for_replication(site: Site) -> None:
    primary = site.primaries()[0]
    primary.config_set("masterauth", "another one")
    printed = prints(VERIFY)
    primary.execute_command(*advised("replication-password", printed, "CONFIG").split()[:-1], PASSWORD)
    succeeds(advised("replication-password", printed, "shardwright"))


def test_status_is_not_ok_while_a_primary_takes_no_writes(site: Site) -> None:
    primary = site.primaries()[0]
    primary.config_set("min-replicas-to-write", 2)
    printed = prints(STATUS)
    primary.config_set("min-replicas-to-write", 0)
    assert ("NOREPLICAS" in printed, ": not ok;" in printed) == (True, True), printed

    primary.client_pause(60_000, all=False)
    try:
        succeeds(advised("writes-refused", prints(STATUS), "shardwright cli"))
        assert primary.info("clients")["paused_actions"] == "none"
    finally:
        primary.client_unpause()
    succeeds(STATUS)


def test_status_finds_keys_that_no_client_can_reach(site: Site) -> None:
    with site.clients() as clients:
        port = clients.get_node_from_key("hidden").port
    owner = client(port, PASSWORD)
    holder = next(one for one in site.primaries() if one.info("server")["tcp_port"] != port).client()
    slot = owner.execute_command("CLUSTER", "KEYSLOT", "hidden")
    importing = ("CLUSTER", "SETSLOT", slot, "IMPORTING", owner.execute_command("CLUSTER", "MYID"))

    def on_holder(*command: str) -> None:
        for words in (importing, ("ASKING",), command, ("CLUSTER", "SETSLOT", slot, "STABLE")):
            holder.execute_command(*words)

    on_holder("SET", "hidden", "1")
    printed = prints(STATUS)
    on_holder("DEL", "hidden")
    assert ": not ok;" in printed
    assert advised("keys-hidden", printed, "CLUSTER").split() == [*map(str, importing)]
    succeeds(STATUS)


def test_a_maxclients_that_somebody_has_lowered(site: Site) -> None:
    primary = site.primaries()[0]
    primary.config_set("maxclients", 40)
    printed = prints(VERIFY)
    assert "open-files-low" not in printed
    succeeds(advised("setting-differs", printed, "shardwright cli"))
    assert primary.config_get("maxclients") == {"maxclients": "10000"}


@pytest.mark.long
def test_a_shared_epoch(site: Site) -> None:
    pair = sorted(site.primaries(), key=epoch)[:2]
    with deaf(*pair):
        for server in pair:
            server.execute_command("CLUSTER", "BUMPEPOCH")
        printed = prints(VERIFY)
    proves_soon(advised("epoch-shared", printed, "shardwright"), "epoch-shared")
    assert epoch(pair[0]) != epoch(pair[1])


@pytest.mark.long
def test_a_closed_bus_port(site: Site) -> None:
    server = replica(site)
    usual = server.config_get("cluster-node-timeout")["cluster-node-timeout"]
    with deaf(server):
        server.config_set("cluster-node-timeout", 200)
        wait_for(lambda: any("fail?" in row["flags"] for row in nodes_of(server).values()), "it misses the others")
        printed = prints(VERIFY)
        server.config_set("cluster-node-timeout", usual)
    proves_soon(advised("link-down", printed, "shardwright"), "link-down")


@pytest.mark.long
def test_views_that_differ(site: Site) -> None:
    server = replica(site)
    with deaf(server):
        server.execute_command("CLUSTER", "DELSLOTS", 0)
        printed = prints(VERIFY)
    proves_soon(advised("views-differ", printed, "shardwright"), "views-differ")
    assert any(0 in row["slots"] for row in nodes_of(server).values())


@pytest.mark.long
def test_a_replica_that_is_behind(site: Site) -> None:
    server = replica(site)
    primary = client(server.info("replication")["master_port"], PASSWORD)
    server.client_pause(60_000, all=False)
    with site.clients() as clients:
        clients.mset_nonatomic({f"k{n}": os.urandom(1 << 20) for n in range(45)})
    printed = prints(VERIFY)
    server.client_unpause()
    proves_soon(advised("replica-out-of-sync", printed, "shardwright"), "replica-out-of-sync")
    assert server.dbsize() == primary.dbsize() > 0


@pytest.mark.long
def test_a_replica_that_does_not_take_over(site: Site) -> None:
    """`storage remount` waits like this, but only real NFS makes it do so."""
    made, server = site.made, replica(site)
    old = server.info("replication")["master_port"]
    leaving = [seat for seat in look_logged_in(made.topology, made.context())[1].nodes if port_of(seat) == old]
    server.execute_command("ACL", "SETUSER", "default", "-cluster|failover")
    with pytest.raises(ApplyError, match="NOPERM") as caught:
        hand_over(ClusterMaintenance(made.topology, made.context(pace=30)), leaving)
    caught.value.reword(for_environment("."))
    printed = prints(advised("wait-timed-out", str(caught.value), "shardwright"))
    assert re.search(rf"here:{old} +primary", printed)
    assert "[users-differ]" in printed
    server.execute_command("ACL", "SETUSER", "default", "+@all")
    hand_over(ClusterMaintenance(made.topology, made.context()), leaving)
    assert server.role()[0] == "master"
