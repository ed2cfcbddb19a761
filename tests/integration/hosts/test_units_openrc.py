"""The OpenRC service on a lab host: Debian's OpenRC beside systemd, with Debian's Redis.

Not run here: Alpine itself, and services of clusters that keep nothing on disk, which OpenRC's own start-stop-daemon
starts (Debian has dpkg's under that name).
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest
import redis
from tests.integration.hosts.units import answers, lay_out
from tests.kit.failures.oom_killer import kill_for_memory, pid_of
from tests.kit.lab.lab import Lab, LabHost
from tests.kit.loopback.blueprint_site import connect
from tests.kit.projects.specs import NASTY
from tests.kit.waiting import await_replication, wait_for

from shardwright.app.environment import topology_of
from shardwright.model.secret import Secret
from shardwright.modes.cluster.processes import processes
from shardwright.platforms.hosts.blueprint.build import blueprint
from shardwright.platforms.hosts.blueprint.host_blueprints import engine_install
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.spec.model import (
    ClusterSpec,
    Domain,
    EngineChoice,
    HostSpec,
    Persistence,
    Product,
    Security,
    ServiceManager,
)

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def host(lab: Lab) -> LabHost:
    (made,) = lab.fresh(1)
    made.exec("systemctl mask redis-server.service")
    install = "DEBIAN_FRONTEND=noninteractive apt-get -qq install openrc redis-server"
    made.exec(f"apt-get -qq update && {install}", timeout=400)
    made.exec("useradd --system --no-create-home --shell /usr/sbin/nologin shardwright")
    made.exec("mkdir -p /run/openrc /etc/local.d /etc/logrotate.d && touch /run/openrc/softlevel")
    return made


@pytest.fixture(scope="module")
def site(host: LabHost) -> Iterator[tuple[LabHost, Blueprint, redis.Redis]]:
    spec = ClusterSpec(
        name="rc",
        engine=EngineChoice(Product.REDIS),
        shards=1,
        replicas=1,
        hosts=(HostSpec("h1", host.address, (6379, 6380)),),
        security=Security(Secret(NASTY)),
        spread=Domain.NONE,
        persistence=Persistence(aof=False, save=((3600, 1),)),
        service_manager=ServiceManager.OPENRC,
    )
    found = blueprint(spec, processes(spec, topology_of(spec)), "h1", engine_install(spec))
    lay_out(host, found)
    host.exec(f"rm -rf {spec.paths.run}")  # as after a boot
    yield host, found, connect(host.address, 6379, NASTY)
    for i in found.instances:
        host.exec(f"rc-service {i.service} stop", check=False, timeout=60)


def test_it_starts_guarded_as_its_user_and_stops(site: tuple[LabHost, Blueprint, redis.Redis]) -> None:
    host, found, client = site
    i = found.instances[0]
    host.exec(f"rc-service {i.service} start")
    wait_for(lambda: answers(client), "the server answers")
    pid = client.info("server")["process_id"]
    assert host.exec(f"stat -c %U /proc/{pid}").stdout.strip() == "shardwright"
    assert host.exec(f"cat {i.pidfile}").stdout.strip() == str(pid)
    assert (
        host.exec(f"grep -Ev '^(requirepass|masterauth|protected-mode) ' {i.config} | sha256sum").stdout.split()[0]
        == host.exec(f"cat {i.started}").stdout.strip()
    )
    assert host.exec(f"find {i.data} {i.log} -perm /077").stdout == ""
    assert "Max core file size        0 " in host.exec(f"cat /proc/{pid}/limits").stdout
    host.exec(f"rc-service {i.service} stop", timeout=60)
    assert not answers(client)


def test_a_killed_server_comes_back(site: tuple[LabHost, Blueprint, redis.Redis]) -> None:
    host, found, client = site
    host.exec(f"rc-service {found.instances[0].service} start")
    wait_for(lambda: answers(client), "the server answers")
    pid = client.info("server")["process_id"]
    host.exec(f"kill -9 {pid}")
    wait_for(lambda: answers(client) and client.info("server")["process_id"] != pid, "the server is back")


def await_replica(primary: redis.Redis, replica: redis.Redis) -> None:
    """Wait until the replica is in step, and both know their roles."""
    wait_for(lambda: answers(replica) and replica.info("replication").get("master_link_status") == "up", "it follows")
    node, rows = replica.execute_command("CLUSTER MYID").decode(), primary.execute_command
    wait_for(
        lambda: any(row["node_id"] == node and "slave" in row["flags"] for row in rows("CLUSTER NODES").values()),
        "the primary knows its replica",
    )


def confirm_keys(primary: redis.Redis, tag: str) -> None:
    """Write 500 keys that the replica has, too."""
    assert primary.mset({f"{{{tag}}}{n}": n for n in range(500)})
    await_replication(primary, 1)


@pytest.mark.long
def test_a_killed_or_stopped_primary_is_replaced_by_its_replica(site: tuple[LabHost, Blueprint, redis.Redis]) -> None:
    """With snapshots only, and the supervisor starts it again at once: its own disk lacks the keys."""
    host, found, first = site
    second = connect(host.address, 6380, NASTY)
    host.exec(" && ".join(f"rc-service {i.service} start" for i in found.instances))
    wait_for(lambda: answers(first) and answers(second), "both answer")
    first.execute_command("CLUSTER ADDSLOTSRANGE", 0, 16383)
    first.execute_command("CLUSTER MEET", host.address, 6380)
    node = first.execute_command("CLUSTER MYID")
    wait_for(
        lambda: node.decode() in {row["node_id"] for row in second.execute_command("CLUSTER NODES").values()},
        "the second knows the first by its id",
    )
    for server in (first, second):  # the guard holds new servers until a deploy releases them
        server.config_set("repl-diskless-sync-delay", 5)
    second.execute_command("CLUSTER REPLICATE", node)
    await_replica(first, second)
    wait_for(lambda: first.execute_command("CLUSTER INFO")["cluster_state"] == "ok", "it accepts writes")
    confirm_keys(first, "killed")
    host.exec(f"kill -9 {first.info('server')['process_id']}")
    await_replica(second, first)
    assert "has taken over: this server starts as its replica" in host.exec(f"cat {found.instances[0].log}").stdout
    assert second.dbsize() == 500

    host.exec(f"rc-service {found.instances[1].service} stop", timeout=60)
    assert first.info("replication")["role"] == "master"
    assert first.dbsize() == 500
    marks = host.exec(
        f"ls {found.instances[0].data}/.shardwright-running {found.instances[1].data}/.shardwright-running", check=False
    )
    assert marks.stdout.split() == [f"{found.instances[0].data}/.shardwright-running"], "one ended in order"

    host.exec(f"rc-service {found.instances[1].service} start")
    await_replica(first, second)
    confirm_keys(first, "out of memory")
    kill_for_memory(pid_of(host, first), first, "large")
    await_replica(second, first)
    assert (second.dbsize(), first.dbsize()) == (1000, 1000)


def test_the_guard_stops_the_start(site: tuple[LabHost, Blueprint, redis.Redis]) -> None:
    host, found, _ = site
    i = found.instances[0]
    host.exec(f"rc-service {i.service} stop", check=False, timeout=60)
    host.exec(f"mv {i.data}/.shardwright-node /root/mark")
    try:
        done = host.exec(f"rc-service {i.service} start", check=False)
        assert done.returncode != 0
        assert "shardwright-guard: [data-dir-unmarked]" in done.stdout + done.stderr
    finally:
        host.exec(f"mv /root/mark {i.data}/.shardwright-node")
