"""One server runs Redis 8.0, and the others 7.0. Real hosts are in test_mixed_versions_lab.py."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.engines.releases import release_or_skip
from tests.kit.hints.advice import advised
from tests.kit.ports import block
from tests.kit.projects.environments import NEXT, Environment, client
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.local_sentinels import LIMIT, Deployment, is_proved
from tests.kit.waiting import await_replication, wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]

KEYS = 1000
NO_FILES = "persistence: {aof: false, save: []}"


@pytest.fixture
def made(tmp_path: Path) -> Iterator[Deployment]:
    with block(3) as ports:
        deployment = Deployment(tmp_path, ports)
        try:
            yield deployment
        finally:
            deployment.end()


def install(made: Environment, series: str) -> None:
    program = made.directory / "redis-server"
    program.unlink(missing_ok=True)
    program.symlink_to(release_or_skip("redis", series))


def restart(made: Environment, port: int) -> None:
    service = next(made.directory.glob("base/prefix/*/shardwright-service"))
    for verb in ("stop", "start"):
        subprocess.run([service, verb, str(port)], check=True, timeout=LIMIT)


def has_failed_to_sync(made: Deployment, port: int) -> bool:
    logs = [log for log in made.base.rglob("*.log") if str(port) in (log.stem, log.parent.name)]
    return any("Can't handle RDB format" in log.read_text() for log in logs)


@pytest.mark.parametrize("more", ["", NO_FILES], ids=["aof", "held"])
@pytest.mark.long
def test_a_deploy_upgrades_two_stranded_replicas(made: Deployment, more: str) -> None:
    install(made, "7.0")
    made.write(made.spec(more).replace("bundled", f"{{product: redis, program: {made.directory}/redis-server}}"))
    assert is_proved(done := made.run()), done
    first, second, newer = made.ports
    install(made, "8.0")
    restart(made, newer)
    install(made, "7.0")
    with made.at(first) as primary:
        primary.mset({f"key:{n}": n for n in range(KEYS)})
        await_replication(primary, 2)
    assert "[versions-mixed]" in made.shardwright("plan", ".").out
    made.script("service", "stop", second)
    made.kill(first)
    wait_for(lambda: made.primary() == newer, limit=LIMIT)
    for port in (first, second):
        made.script("service", "start", port)
    wait_for(lambda: has_failed_to_sync(made, first) and has_failed_to_sync(made, second), limit=LIMIT)

    status = made.shardwright("status", ".")
    printed = status.out + status.err
    assert "[engine-older]" in printed
    assert "disk" not in printed
    refused = made.shardwright("apply", ".", "--primary", f"here:{first}")
    assert refused.code == 4, refused
    assert "[engine-older]" in refused.err

    install(made, "8.0")
    command = advised("engine-older", refused.err, "shardwright deploy")
    assert is_proved(done := made.shardwright(*command.split()[1:])), done
    assert [made.at(port).dbsize() for port in made.ports] == [KEYS] * 3
    assert made.primary() == newer


@pytest.mark.long
def test_the_guard_of_a_cluster_hands_over_to_the_older_replica(tmp_path: Path) -> None:
    with claimed(tmp_path) as made:
        made.ports = [made.ports[0] + n for n in range(9)]
        install(made, "7.0")
        spec = made.spec().replace("replicas: 1", "replicas: 2")
        made.write(spec.replace("bundled", f"{{product: redis, program: {tmp_path}/redis-server}}"))
        assert (done := made.run()).code == 0, done
        servers = {port: client("127.0.0.1", port) for port in made.ports}
        primary = next(port for port in made.ports if servers[port].role()[0] == "master")
        # Of equal replicas, the guard takes the one that its primary lists first.
        listed = [int(address.rpartition(":")[2]) for address in servers[primary].cluster("NODES")]
        newer, older = (port for port in listed if servers[port].info().get("master_port") == primary)
        install(made, "8.0")
        restart(made, newer)
        install(made, "7.0")
        wait_for(lambda: made.shardwright("status", ".").code == 0, limit=LIMIT)
        restart(made, primary)
        assert servers[older].role()[0] == "master"


@pytest.mark.long
def test_the_rules_of_a_role_follow_an_upgrade_that_is_rolled_back(made: Deployment) -> None:
    (made.directory / "reports.password").touch(0o600)
    (made.directory / "reports.password").write_text(NEXT)
    users = "users: {reports: {role: readonly, password: {file: reports.password}}}"
    install(made, "7.0")
    made.write(made.spec(users).replace("bundled", f"{{product: redis, program: {made.directory}/redis-server}}"))
    assert is_proved(done := made.run()), done
    replica = next(port for port in made.ports if port != made.primary())

    install(made, "8.0")
    assert (done := made.shardwright("deploy", ".", "--no-restart")).code == 0, done
    install(made, "7.0")
    restart(made, replica)
    assert made.at(replica).ping()

    install(made, "8.0")
    assert (done := made.shardwright("deploy", ".")).code == 0, done
    assert (done := made.shardwright("deploy", ".")).changed_nothing, done
    restart(made, replica)
    for port in made.ports:
        assert "+vsim" in " ".join(made.at(port).acl_list())
