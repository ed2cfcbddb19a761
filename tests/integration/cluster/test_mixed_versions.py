"""A cluster of Redis 7.0 in which one server runs 8.0, whose snapshots the others can't read."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, fill_in, run
from tests.kit.engines.releases import release_or_skip
from tests.kit.loopback.clusters import Lab, assert_kept, fail_over, fill, found, lab, linked
from tests.kit.loopback.servers import Server
from tests.kit.loopback.servers_supervisor import ServersSupervisor
from tests.kit.waiting import wait_for

from shardwright.errors import PlanError
from shardwright.model.report import Report
from shardwright.modes.cluster.control.run import form_and_verify

pytestmark = [pytest.mark.engine, pytest.mark.independent]

PRIMARY, NEWER, OLDER = SHARD = (0, 3, 6)
NEEDS_RESTART = {"tcp-backlog": "400"}


@pytest.fixture
def made(tmp_path: Path) -> Iterator[Lab]:
    with lab(
        tmp_path, 9, replicas=2, binary=release_or_skip("redis", "7.0"), settings={"appendonly": "yes"}
    ) as cluster:
        assert cluster.deploy().healthy
        assert deploy(cluster, upgrade(cluster, NEWER)).healthy
        yield cluster


def deploy(made: Lab, supervisor: ServersSupervisor) -> Report:
    return form_and_verify(made.topology, replace(made.context(), supervisor=supervisor)).report


def upgrade(made: Lab, *numbers: int) -> ServersSupervisor:
    return ServersSupervisor([made.servers[n] for n in numbers], binary=release_or_skip("redis", "8.0"))


def restart(made: Lab, number: int) -> ServersSupervisor:
    return ServersSupervisor([made.servers[number]], settings=NEEDS_RESTART)


def follows(made: Lab, number: int) -> bool:
    return made[number].info("replication").get("master_link_status") == "up"


def test_a_restart_hands_over_to_the_older_replica(made: Lab) -> None:
    pairs = fill(made)
    assert deploy(made, restart(made, PRIMARY)).healthy
    assert "cmdstat_cluster|failover" in made[OLDER].info("commandstats")
    assert "cmdstat_cluster|failover" not in made[NEWER].info("commandstats")
    assert_kept(made, pairs)


@pytest.mark.long
def test_stranded_replicas_are_named_and_upgraded_one_by_one(made: Lab) -> None:
    pairs = fill(made)
    keys = made[PRIMARY].dbsize()
    fail_over(made[NEWER])
    wait_for(lambda: linked(made[PRIMARY]) and linked(made[OLDER]))
    for number in (PRIMARY, OLDER):
        made.servers[number].stop()
        made.servers[number].start()
    wait_for(lambda: made[NEWER].info("stats")["sync_full"] >= 4)

    report = deploy(made, upgrade(made, PRIMARY))
    assert [finding.subject for finding in found(report, "engine-older")] == [made.servers[OLDER].seat.name]
    with pytest.raises(PlanError, match="engine-older"):
        deploy(made, restart(made, NEWER))

    assert deploy(made, upgrade(made, OLDER)).healthy
    assert [made[number].dbsize() for number in SHARD] == [keys] * 3
    assert_kept(made, pairs)


@pytest.mark.long
def test_no_keys_move_to_a_shard_that_could_not_read_them(made: Lab) -> None:
    """The target is newer, too, so it would accept the keys. But its older replicas would silently drop them."""
    assert deploy(made, upgrade(made, NEWER + 1)).healthy
    fill(made)
    for number in (NEWER, NEWER + 1):
        fail_over(made[number])
    wait_for(lambda: all(follows(made, number) for number in (PRIMARY, OLDER, PRIMARY + 1, OLDER + 1)))
    first, second, third = made.topology.shards
    shards = replace(first, quota=first.quota - 500), replace(second, quota=second.quota + 500), third
    made.topology = replace(made.topology, shards=shards)
    keys = [made[number].dbsize() for number in (NEWER, NEWER + 1)]

    with pytest.raises(PlanError, match="engine-older"):
        made.deploy()
    assert [made[number].dbsize() for number in (NEWER, NEWER + 1)] == keys


@pytest.mark.long
def test_a_restore_writes_only_what_the_older_replicas_can_read(tmp_path: Path) -> None:
    older = release_or_skip("redis", "7.0")
    with lab(tmp_path, 6, password=PASSWORD, binary=older) as made:
        site = Site(made, tmp_path, "mixed")
        fill_in(site, 100, largest=10)
        words = ("restore", str(tmp_path), "--from", str(backed_up(site, tmp_path / "sets")), "--keys", "k*")
        for primary in site.primaries():
            primary.flushall()
        replicas = [number for number in range(6) if made[number].role()[0] == "slave"]
        for number in replicas:
            made.servers[number].stop()
            made.servers[number].binary = release_or_skip("redis", "8.0")
            made.servers[number].start()
        for number in replicas:
            wait_for(lambda number=number: follows(made, number))
            fail_over(made[number])
        assert (done := run("apply", str(tmp_path))).exit_code == 0, done.output

        refused = run(*words, *engine())
        assert [made[number].dbsize() for number in range(6)] == [0] * 6
        assert "[restore-engine-older]" in refused.stderr
        assert (done := run(*words, "--server", str(older))).exit_code == 0, done.output
        assert sum(made[number].dbsize() for number in range(6)) == 2 * 100


@pytest.mark.long
@pytest.mark.parametrize("link_breaks", [False, True], ids=["plain", "link_breaks"])
def test_an_upgrade_in_waves_leaves_no_replica_stranded(tmp_path: Path, link_breaks: bool) -> None:
    """Former primaries wait for their wave under a newer primary. One that needs a full sync meanwhile goes next."""
    settings = {"appendonly": "yes", "enable-debug-command": "yes"}
    with lab(tmp_path, 18, binary=release_or_skip("redis", "7.0"), settings=settings) as made:
        assert made.deploy().healthy
        pairs = fill(made)
        made.topology = replace(made.topology, max_unavailable=6)
        numbers = {server.port: number for number, server in enumerate(made.servers)}
        waves: list[list[int]] = []
        stranded_in: dict[int, int] = {}

        def is_older(number: int) -> bool:
            return made[number].info("server")["redis_version"].startswith("7.")

        def before_wave(servers: Sequence[Server]) -> None:
            waves.append([numbers[server.port] for server in servers])
            for number in sorted({*numbers.values()} - {*waves[-1]}):
                primary = numbers.get(made[number].info("replication").get("master_port"))
                if primary is None or is_older(primary) or not is_older(number):
                    continue
                assert follows(made, number)
                if link_breaks and not stranded_in:
                    made[primary].execute_command("DEBUG", "CHANGE-REPL-ID")
                    made[primary].client_kill_filter(_type="replica")
                    wait_for(lambda number=number: made[number].dbsize() == 0, "the full sync has dropped its keys")
                    stranded_in[number] = len(waves) - 1

        newer = release_or_skip("redis", "8.0")
        assert deploy(made, ServersSupervisor(made.servers, binary=newer, before=before_wave)).healthy

        assert max(map(len, waves)) > 1
        assert len(stranded_in) == link_breaks
        assert [number for number, wave in stranded_in.items() if number not in waves[wave + 1]] == []
        assert not any(map(is_older, numbers.values()))
        assert sum(made[number].dbsize() for number in numbers.values()) == 2 * len(pairs)
        assert_kept(made, pairs)
