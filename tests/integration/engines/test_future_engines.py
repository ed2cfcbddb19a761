"""Real servers whose version or snapshots the engine on this machine does not know. redis-py judges the results."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.backups.commands import PASSWORD, Site, backed_up, run
from tests.kit.engines.future_engines import FORMAT, VERSION, bus_protecting, future_valkey
from tests.kit.engines.releases import release_or_skip
from tests.kit.hints.advice import advised
from tests.kit.loopback.clusters import client, lab
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.backups.control.copy_shard import ShardCopier
from shardwright.backups.control.local_server import local_server
from shardwright.backups.control.newer_snapshot import ReceivedSnapshot
from shardwright.engines import Version
from shardwright.model.backup import SnapshotCheck

pytestmark = [pytest.mark.engine, pytest.mark.independent]
KEYS = {f"k{n}": str(n) for n in range(90)}


def listed(directory: Path) -> list[tuple[str, int]]:
    rows = json.loads(run("backup", "list", str(directory), "--json").stdout)["backups"]
    return [(row["checked"], row["keys"]) for row in rows]


def test_a_future_series_deploys_and_its_backup_is_kept_and_says_how_it_was_checked(tmp_path: Path) -> None:
    sets = tmp_path / "sets"
    with lab(tmp_path, 3, replicas=0, password=PASSWORD, binary=future_valkey(tmp_path / "future")) as made:
        site = Site(made, tmp_path, "future", 0)
        assert site.primaries()[0].info("server")["valkey_version"] == VERSION
        site.clients().mset_nonatomic(KEYS)
        done = run("backup", str(tmp_path), "--to", str(sets), "--server", str(bundled_binary()))
        assert (done.exit_code, done.stderr.count("[snapshot-not-loaded]")) == (0, 1), done.output
        assert {file.read_bytes()[:9] for file in sets.glob("*/*.rdb")} == {b"VALKEY%03d" % FORMAT}
        assert "only the checksum was checked" in run("backup", "list", str(sets)).stdout

        backed_up(site, sets, "--keep", "1")
        assert listed(sets) == [("checksum", len(KEYS))]


@pytest.mark.long
def test_a_backup_without_any_checksum_replaces_no_other(tmp_path: Path) -> None:
    sets, future = tmp_path / "sets", future_valkey(tmp_path / "future")
    with lab(tmp_path, 3, replicas=0, password=PASSWORD, binary=future, settings={"rdbchecksum": "no"}) as made:
        site = Site(made, tmp_path, "unsummed", 0)
        site.clients().mset_nonatomic(KEYS)
        for _ in range(2):
            backed_up(site, sets, "--keep", "1")
    assert listed(sets) == [("transfer", len(KEYS))] * 2


@pytest.mark.long
def test_a_future_series_joins_as_a_replica_of_an_older_one(tmp_path: Path) -> None:
    future = future_valkey(tmp_path / "future")
    with lab(tmp_path, 6, password=PASSWORD) as made:
        replicas = {shard.members[1] for shard in made.topology.shards}
        for server in (server for server in made.servers if server.seat in replicas):
            server.stop()
            server.binary = future
            server.start()
        assert made.deploy().healthy
        infos = [client(port, PASSWORD).info() for port in made.ports]
    assert [info["master_link_status"] for info in infos if info["valkey_version"] == VERSION] == ["up"] * 3


def test_only_a_known_series_is_called_damaged_by_its_checksum(tmp_path: Path) -> None:
    with block(1) as ports, Servers(tmp_path, ports, settings={"cluster-enabled": "no"}) as servers:
        server = redis.Redis(port=ports[0])
        server.mset({f"k{n}": n.to_bytes(4) * n for n in range(2_000)})
        server.save()
        whole = (servers[0].directory / "dump.rdb").read_bytes()
    file = tmp_path / "copy.rdb"
    file.write_bytes(whole)
    known = ReceivedSnapshot(file, ("redis", Version(8, 8)))
    assert known.check_without_engine(RealClock()) is SnapshotCheck.CHECKSUM
    for damaged in (whole[:-20], whole[:999] + bytes([whole[999] ^ 4]) + whole[1_000:], b"compressed" + whole):
        file.write_bytes(damaged)
        assert known.check_without_engine(RealClock()) is None
        assert (
            replace(known, writer=("redis", Version(9, 0))).check_without_engine(RealClock()) is SnapshotCheck.TRANSFER
        )


@pytest.mark.long
def test_with_the_server_of_the_hint_an_engine_reads_the_snapshots(tmp_path: Path) -> None:
    server = release_or_skip("redis", "8.0")
    backup = ("backup", str(tmp_path), "--to", str(tmp_path / "sets"))
    with lab(tmp_path, 3, replicas=0, password=PASSWORD, binary=server) as made:
        Site(made, tmp_path, "hinted", 0).clients().mset_nonatomic(KEYS)
        option = advised("snapshot-not-loaded", run(*backup).stderr, "--server")
        done = run(*backup, *option.replace("FILE", str(server)).split())
    assert (done.exit_code, "snapshot-not-loaded" in done.output) == (0, False), done.output
    assert sorted(listed(tmp_path / "sets")) == [("checksum", len(KEYS)), ("engine", len(KEYS))]


@pytest.mark.long
def test_estimated_counts_fail_neither_a_check_nor_a_drill_nor_a_restore(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Clients write between each count and the snapshot."""
    server, sets, receive = release_or_skip("redis", "8.0"), tmp_path / "sets", ShardCopier._receive
    with lab(tmp_path, 3, replicas=0, password=PASSWORD, binary=server) as made:
        site = Site(made, tmp_path, "estimated", 0)
        clients = site.clients()
        clients.mset_nonatomic(KEYS)
        clients.mset_nonatomic({f"gone{n}": n for n in range(30)})

        def write_and_receive(*arguments) -> None:
            clients.delete(*(f"gone{n}" for n in range(30)))
            for n in range(60):
                clients.set(f"brief{n}", n, ex=3_600)
            receive(*arguments)

        monkeypatch.setattr(ShardCopier, "_receive", write_and_receive)
        folder = backed_up(site, sets)
        ((checked, estimate),) = listed(sets)
        assert (checked, estimate < 150) == ("checksum", True)
        assert "[snapshot-refused]" in run("backup", "check", str(folder)).stderr
        assert "good: 3 shards, 150 keys" in run("backup", "check", str(folder), "--server", str(server)).stdout
        words = (str(tmp_path), "--from", str(sets), "--server", str(server), "--reports", str(tmp_path / "reports"))
        drilled = run("backup", "drill", *words)
        assert (drilled.exit_code, "150 keys" in drilled.stdout) == (0, True), drilled.output
        clients.flushall()
        restored = run("restore", *words, "--into", "running", "--allow", "serves-partial-data")
        assert restored.exit_code == 0, restored.output
        assert sum(primary.dbsize() for primary in site.primaries()) == 150


@pytest.mark.long
def test_a_drill_runs_with_an_engine_that_protects_its_bus_and_quotes_one_that_does_not_start(tmp_path: Path) -> None:
    with lab(tmp_path, 3, replicas=0, password=PASSWORD) as made:
        site = Site(made, tmp_path, "protected", 0)
        site.clients().mset_nonatomic(KEYS)
        folder = backed_up(site, tmp_path / "sets")
    drill = (
        "backup",
        "drill",
        str(tmp_path),
        "--from",
        str(folder),
        "--reports",
        str(tmp_path / "reports"),
        "--server",
    )
    server = bus_protecting(tmp_path / "engine")
    done = run(*drill, str(server))
    assert (done.exit_code, "90 keys" in done.stdout) == (0, True), done.output
    server.write_text(server.read_text().replace("protected-mode", "later-mode"))
    done = run(*drill, str(server))
    assert (done.exit_code, "neither encrypted nor declared open" in done.stderr) == (5, True), done.output


def test_a_throw_away_server_gets_the_bus_setting_only_if_it_has_it_and_its_refusal_is_quoted(tmp_path: Path) -> None:
    settings = {"port": "0", "cluster-enabled": "yes", "no-such-directive": "hunter2", "requirepass": "hunter2"}
    for program in (bundled_binary(), bus_protecting(tmp_path / "engine")):
        with local_server(program, tmp_path, settings) as server:
            wait_for(lambda server=server: server.ended, "it has ended")
            words = server.last_words()
        assert ("no-such-directive" in words, "hunter2" in words) == (True, False), words
        assert "bus-port" not in (tmp_path / "conf").read_text()
