"""Members log in to each other as users that only their deployment has. Real servers and Sentinels, judged by redis-py."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.engines.releases import NAMES, newest_valkey, releases
from tests.kit.loopback.sentinels import FAILOVER_LIMIT, PASSWORD, WORDS, Machine, machine_in
from tests.kit.projects.environments import logs_in
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]

REPLICA, SENTINEL = "shardwright:member:replication:ha.a", "shardwright:member:sentinel:ha.a"
USERS = """
users:
  copy: {role: replication, password: {env: copy}}
  watch: {role: sentinel, password: {env: watch}}
"""


@pytest.fixture
def machine(tmp_path: Path, binary: Path) -> Iterator[Machine]:
    with machine_in(tmp_path, binary) as machine:
        yield machine


@newest_valkey
def test_nobody_follows_the_server_of_another_deployment_at_the_primarys_address(machine: Machine) -> None:
    machine.identity = "ha.a"
    machine.start()
    machine.deploy()
    primary = machine.primary()
    replicas = [machine.at(port) for port in machine.ports if port != primary]
    machine.at(primary).set("own", 1)
    wait_for(lambda: all(replica.dbsize() for replica in replicas), "replicas with the key")

    (directory := machine.directory / "b").mkdir()
    other = Machine(directory, machine.binary, [primary, machine.ports[-1] + 1, machine.ports[-1] + 2])
    other.identity = "ha.b"
    machine.kill(primary)
    machine.kill(primary + 20_000)
    try:
        other.start()
        stranger = other.at(primary)

        def has_met_both() -> bool:
            refused = {entry["username"] for entry in stranger.acl_log()}
            return refused == {REPLICA, SENTINEL} or stranger.info()["sync_full"] > 0

        wait_for(has_met_both, "logins of replicas and Sentinels")
        assert stranger.info()["sync_full"] == 0
        wait_for(lambda: machine.primary() not in (0, primary), "a failover", FAILOVER_LIMIT)
        assert [replica.keys() for replica in replicas] == [["own"], ["own"]]
        assert stranger.pubsub_channels() == []
    finally:
        for port in [*other.running]:
            other.kill(port)


@releases(long=NAMES[:2])
def test_they_get_the_passwords_and_rights_of_new_users_and_lose_the_old_ones(machine: Machine) -> None:
    machine.identity = "ha.a"
    machine.start()
    machine.deploy()
    machine.started = dict  # a restart would hide what the running servers have kept
    machine.more += USERS
    findings = machine.deploy()

    assert not {"user-unnamed", "user-kept", "password-unnamed"} & findings.keys()
    for port in machine.running:
        for user, password in ((REPLICA, WORDS["copy"]), (SENTINEL, WORDS["watch"])):
            assert logs_in(machine.address, port, password, user)
            assert not logs_in(machine.address, port, PASSWORD, user)
    assert "+@all" not in machine.at(machine.ports[0]).acl_getuser(REPLICA)["categories"]
    assert machine.deploy()["changed"] == "False"


@releases(long=("valkey-9.1", "redis-7.0"))
def test_the_users_of_a_former_namespace_are_switched_off(machine: Machine) -> None:
    """Nothing else would ever retire their passwords."""
    machine.identity = "ha.a"
    machine.start()
    machine.deploy()
    machine.started = dict  # a restart would hide what the running servers have kept
    machine.identity = "ha.b"
    machine.deploy()

    for port in machine.running:
        for user in (REPLICA, SENTINEL):
            assert not logs_in(machine.address, port, PASSWORD, user)
    primary = machine.at(machine.primary())
    primary.client_kill_filter(_type="replica")
    wait_for(lambda: primary.info()["connected_slaves"] == 2, "the replicas log in again")
    assert machine.deploy()["changed"] == "False"
