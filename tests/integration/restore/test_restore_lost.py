"""Shards lose all their servers, and come back from a backup. No client sees them without their keys."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
import redis
from tests.kit.backups.commands import PASSWORD, Site, backed_up, fill_in
from tests.kit.backups.lost_shards import lose, restore
from tests.kit.engines.releases import each_release, release_cases, releases
from tests.kit.loopback.clusters import client, lab, nodes_of
from tests.kit.traffic.stale_readers import stale_readers
from tests.kit.waiting import wait_for

from shardwright.backups.control.restore_keys import HiddenKeyWriter
from shardwright.errors import ShardwrightError
from shardwright.model.plan import Phase
from shardwright.modes.cluster.control.phases.carry_out import PhaseRunner

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.usefixtures("short_ban")]
KEYS = {f"k{n}": f"v{n}" for n in range(100)}


@pytest.fixture(autouse=True)
def password(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHARDWRIGHT_PASSWORD", PASSWORD)


def saved(site: Site) -> Site:
    fill_in(site, len(KEYS), largest=100_000)
    backed_up(site, site.directory / "sets", "--server", str(site.made.servers[0].binary))
    return site


def assert_comes_back(site: Site, *slots: int) -> None:
    site.clients().set("{b}newer", 1)  # in slot 3300, which stays
    keys = site.clients().dbsize(target_nodes="primaries")
    with stale_readers(lose(site, *slots), PASSWORD, KEYS) as seen:
        assert {"restored", "stay-forgotten"} <= restore(site)
        wait_for(lambda: seen["right"] > 0, "clients read the restored keys")
    assert (seen["wrong"], seen["refused"] > 0) == (0, True)
    with site.clients() as clients:
        assert clients.mget_nonatomic([*KEYS]) == [value.encode() for value in KEYS.values()]
        assert clients.dbsize(target_nodes="primaries") == keys
        assert all(0 < clients.ttl(key) <= 3_600 for key in [*KEYS][::10])
    for primary in site.primaries():
        assert primary.fcall("greet", 0) == "hello"
        assert {*primary.config_get("save", "cluster-require-full-coverage").values()} == {"3600 1", "yes"}


@pytest.mark.covers("`restore` of lost shards")
def test_a_lost_shard_is_served_only_with_its_keys(tmp_path: Path) -> None:
    with lab(tmp_path, 6, password=PASSWORD) as made:
        site = saved(Site(made, tmp_path, "lost"))
        for server in made.servers:
            server.settings = {**server.settings, "min-replicas-to-write": "1"}  # from its next start
        assert_comes_back(site, 8_000)
        site.clients().delete(*KEYS)
        assert "not-restored" in restore(site)
        assert site.clients().exists(*KEYS) == 0


@pytest.mark.long
@each_release
def test_two_lost_shards_come_back_together(tmp_path: Path, binary: Path) -> None:
    with lab(tmp_path, 5, replicas=0, password=PASSWORD, binary=binary) as made:
        assert_comes_back(saved(Site(made, tmp_path, "lost", replicas=0)), 8_000, 16_000)


@pytest.mark.long
@release_cases(
    "phase",
    ("redis-7.0", "give up lost shards"),
    ("valkey-8.1", "give up lost shards"),
    ("redis-8.8", "give up lost shards"),
    ("valkey-9.1", "assign slots"),
    ("redis-8.8", "assign slots"),
)
def test_a_new_primary_restarts_with_all_keys(
    tmp_path: Path, binary: Path, phase: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It takes only the slots that have keys. A second new primary keeps running."""
    with lab(tmp_path, 5, replicas=0, password=PASSWORD, binary=binary) as made:
        site = saved(Site(made, tmp_path, "lost", replicas=0))
        keys, ports = site.clients().dbsize(target_nodes="primaries"), lose(site, 8_000, 16_000)
        carry_out = PhaseRunner.carry_out

        def stop(runner: PhaseRunner, planned: Phase, *more: Any, **named: Any) -> object:
            if planned.name == phase:
                raise InterruptedError
            return carry_out(runner, planned, *more, **named)

        with stale_readers(ports, PASSWORD, KEYS) as seen:
            with monkeypatch.context() as patch, pytest.raises(InterruptedError):  # noqa: PT012
                patch.setattr(PhaseRunner, "carry_out", stop)
                restore(site)
            (server,) = (server for server in made.servers if server.port == ports[1])
            server.kill()
            server.start()
            if "redis-8.8" in str(binary):  # it hides the slots of these keys
                with pytest.raises(ShardwrightError, match="resets-nonempty-node"):
                    restore(site)
                restore(site, "resets-nonempty-node")
            else:
                restore(site)
        with site.clients() as clients:
            assert clients.mget_nonatomic([*KEYS]) == [value.encode() for value in KEYS.values()]
            assert (clients.dbsize(target_nodes="primaries"), seen["wrong"]) == (keys, 0)


@pytest.mark.long
def test_a_partial_backup_brings_back_only_shards_that_it_has(tmp_path: Path) -> None:
    with lab(tmp_path, 3, replicas=0, password=PASSWORD) as made:
        site = Site(made, tmp_path, "lost", replicas=0)
        site.clients().mset_nonatomic(KEYS)
        whole = backed_up(site, tmp_path / "sets")
        site.clients().set("{b}newer", 1)  # in slot 3300
        lose(site, 8_000)
        partial = backed_up(site, tmp_path / "sets", "--partial")
        with pytest.raises(ShardwrightError, match="lacks the lost slots"):
            restore(site, folder=partial.name)
        restore(site, folder=whole.name)
        lose(site, 3_300)
        restore(site, folder=partial.name)
        assert site.clients().mget_nonatomic([*KEYS, "{b}newer"]) == [value.encode() for value in (*KEYS.values(), "1")]


def test_a_slot_that_was_leaving_the_lost_shard_is_restored_too(tmp_path: Path) -> None:
    """A survivor has one key of it, but that does not make it the whole slot. Its copy may be newer, so it stays."""
    with lab(tmp_path, 3, replicas=0, password=PASSWORD) as made:
        site = Site(made, tmp_path, "lost", replicas=0)
        with site.clients() as clients:
            clients.mset({"{c}stayed": 1, "{c}moved": 2})  # in slot 7365
            source, target = (client(clients.nodes_manager.slots_cache[n][0].port, PASSWORD) for n in (7365, 0))
        saved(site)
        target.execute_command("CLUSTER SETSLOT", 7365, "IMPORTING", source.execute_command("CLUSTER MYID"))
        target.pipeline(transaction=False).execute_command("ASKING").set("{c}moved", 2).execute()
        lose(site, 7365)
        restore(site, errors={"keys-hidden"})
        assert target.execute_command("CLUSTER COUNTKEYSINSLOT", 7365) == 1
        with site.clients() as clients:
            assert clients.mget("{c}stayed", "{c}moved") == [b"1", b"2"]


@releases("valkey-9.1", long=("redis-8.8",))
def test_a_deploy_does_not_serve_what_a_failed_restore_left(
    tmp_path: Path, binary: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with lab(tmp_path, 3, replicas=0, password=PASSWORD, binary=binary) as made:
        site = saved(Site(made, tmp_path, "lost", replicas=0))
        (port,) = lose(site, 8_000)
        write = HiddenKeyWriter.write
        monkeypatch.setattr(HiddenKeyWriter, "write", lambda writer, database, rows: write(writer, database, rows[:5]))
        with pytest.raises(ShardwrightError, match="the restore is not complete"):
            restore(site)
        (gone,) = (name for name, node in nodes_of(made[0]).items() if "noaddr" in node["flags"])
        for other in {*made.ports} - {port}:
            with suppress(redis.ResponseError):  # it has heard it from a peer
                client(other, PASSWORD).execute_command("CLUSTER FORGET", gone)
        with pytest.raises(ShardwrightError, match="the restore is not complete"):
            restore(site)
        with pytest.raises(ShardwrightError, match="keys of an unfinished restore"):
            restore(site, backups=False)
        restore(site, "resets-nonempty-node", backups=False)
        assert client(port, PASSWORD).dbsize() == 0
        assert {*client(port, PASSWORD).config_get("save", "cluster-require-full-coverage").values()} == {
            "3600 1",
            "yes",
        }


@pytest.mark.long
def test_other_keys_and_a_cluster_without_survivors_are_refused(tmp_path: Path) -> None:
    with lab(tmp_path, 3, replicas=0, password=PASSWORD) as made:
        site = saved(Site(made, tmp_path, "lost", replicas=0))
        new = client(lose(site, 8_000)[0], PASSWORD)
        (file,) = tmp_path.glob("sets/*/shard-2.rdb")
        file.write_bytes(file.read_bytes()[::-1])
        with pytest.raises(ShardwrightError, match="lacks the lost slots"):
            restore(site, "skips-damaged-shards")
        file.write_bytes(file.read_bytes()[::-1])
        new.execute_command("CLUSTER ADDSLOTSRANGE", 0, 16_383)
        wait_for(lambda: new.execute_command("CLUSTER INFO")["cluster_state"] == "ok", "it serves alone")
        new.set("{c}foreign", 1)  # in slot 7365, which is lost
        new.execute_command("CLUSTER DELSLOTSRANGE", 0, 16_383)
        with pytest.raises(ShardwrightError, match="resets-nonempty-node"):
            restore(site)
        assert new.dbsize() == 1
        restore(site, "resets-nonempty-node")
        lose(site, 0, 8_000, 16_000)
        with pytest.raises(ShardwrightError, match="no cluster to repair"):
            restore(site)
