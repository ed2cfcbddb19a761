"""Snapshots reach the disks of their seeds whole, or not at all. The scripts run here; nothing connects to a host."""

from __future__ import annotations

import hashlib
import os
import random
import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.loopback.local_shell import local_shell
from tests.unit.hosts.conftest import seen

from shardwright.adapters.clock import RealClock
from shardwright.app.environment import load
from shardwright.app.restore import seed_transfer
from shardwright.app.restore.seed_transfer import SeedTransfer, likely_readers, route
from shardwright.app.restore.seeds import seeds_of
from shardwright.backups.control import file_parts
from shardwright.backups.control.set_reader import open_set
from shardwright.backups.manifest import to_json
from shardwright.errors import ShardwrightError
from shardwright.members.changes.change_list import change_list
from shardwright.members.changes.steps import Steps
from shardwright.members.run_context import RunContext
from shardwright.model.backup import BackupSet, ShardSnapshot, SnapshotCounts
from shardwright.model.slots import SlotSet
from shardwright.model.spec_change import Layout
from shardwright.platforms.hosts.control import shared_backup
from shardwright.platforms.hosts.control.host_access import HostAccess, HostInspection
from shardwright.platforms.hosts.control.seed_files import HostSeedFiles
from shardwright.platforms.hosts.control.shared_backup import SharedBackup
from shardwright.ports import no_lock
from shardwright.spec.model import ServiceManager
from shardwright.spec.model.mounts import MountSpec

SPEC = """\
name: trial
engine: valkey
replicas: 0
spread: none
hosts:
  - {{name: h1, address: 192.0.2.1, ports: [23101]}}
  - {{name: h2, address: 192.0.2.2, ports: [23102]}}
  - {{name: h3, address: 192.0.2.3, ports: [23103]}}
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: {0}/base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""
NAME, SIZE = "trial-20260101T000000Z-0000", 600_000
FROM_HERE = "; this machine sent the snapshot instead"


class Rebuild:
    """Three hosts, a set that only this machine sees, and `storage`, where the hosts may have it too."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("SHARDWRIGHT_PASSWORD", "a-password-that-is-long-enough-for-all")
        monkeypatch.setenv("XDG_RUNTIME_DIR", str(directory))
        (directory / "cluster.yml").write_text(SPEC.format(directory))
        environment, shell = load(directory / "cluster.yml"), local_shell()
        self.folder, self.storage = directory / "here/sets" / NAME, directory / "storage/sets" / NAME
        self.folder.mkdir(parents=True)
        self.contents = [b"REDIS0011" + random.Random(n).randbytes(SIZE) for n in range(3)]
        shards = tuple(map(self._snapshot, range(3), ("0-5460", "5461-10922", "10923-16383"), strict=True))
        backup = BackupSet(NAME, "trial", "2026-01-01T00:00:00Z", "valkey", "9.1.0", "0", shards, {}, ())
        (self.folder / "manifest.json").write_text(to_json(backup))
        folders = SharedBackup.folders.fget
        monkeypatch.setattr(SharedBackup, "folders", property(lambda one: folders(one)[1:]))  # not the same path
        spec = replace(environment.spec, backups=(str(directory / "storage"),))
        blueprints = (environment.blueprints.of(host)[ServiceManager.DIRECT] for host in spec.hosts)
        hosts = [HostInspection(h, seen("bare-debian-12"), b) for h, b in zip(spec.hosts, blueprints, strict=True)]
        self.files = HostSeedFiles(HostAccess(spec, environment.blueprints, shell), hosts, shell.upload, no_lock)
        self.seeds = seeds_of(environment).choose(shards)
        self.places = [Path(self.files.instance_of(seat).data, ".shardwright-seed") for seat in self.seeds]
        for place in self.places:
            place.mkdir(parents=True)

    def _snapshot(self, number: int, slots: str) -> ShardSnapshot:
        shard, content = f"shard-{number + 1}", self.contents[number]
        (self.folder / f"{shard}.rdb").write_bytes(content)
        stored = (f"{shard}.rdb", len(content), hashlib.sha256(content).hexdigest())
        return ShardSnapshot(shard, SlotSet.parse(slots), "a:1", *stored, SnapshotCounts(1, 0, 0))

    def share(self) -> None:
        shutil.copytree(self.folder, self.storage)

    def open(self, **context: float) -> SeedTransfer:
        source = open_set(self.folder, self.folder, None, None, defer=True)
        return SeedTransfer(RunContext(None, RealClock(), None, **context), source, self.files, self.seeds)

    def run(self, **context: float) -> tuple[str, list[tuple[str, str]]]:
        """The way that the snapshots took, and the warnings. All must have arrived."""
        (transfer := self.open(**context)).run()
        assert self.accepted() == self.contents
        warnings = [(finding.code, finding.message) for finding in transfer.warnings()]
        return route(transfer.source, self.files, self.seeds, transfer.readers, done=True), warnings

    def accepted(self) -> list[bytes | None]:
        return [file.read_bytes() if file.exists() else None for file in (place / "snapshot" for place in self.places)]


@pytest.fixture
def rebuild(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Rebuild:
    return Rebuild(tmp_path.resolve(), monkeypatch)


def flip_a_byte(file: Path) -> None:
    content = bytearray(file.read_bytes())
    content[-1] ^= 1
    file.write_bytes(content)


def stand_in(directory: Path, monkeypatch: pytest.MonkeyPatch, program: str, script: str) -> None:
    """Run `script` before the real program."""
    (directory / "bin").mkdir(exist_ok=True)
    (directory / "bin" / program).write_text(f'#!/bin/sh\n{script}\nexec {shutil.which(program)} "$@"\n')
    (directory / "bin" / program).chmod(0o755)
    monkeypatch.setenv("PATH", f"{directory / 'bin'}:{os.environ['PATH']}")


def test_hosts_read_their_storage_in_slices_and_nothing_is_read_here(rebuild: Rebuild, monkeypatch) -> None:
    rebuild.share()
    flip_a_byte(rebuild.folder / "shard-1.rdb")
    monkeypatch.setattr(seed_transfer, "BURST_SECONDS", 0.001)
    assert rebuild.run(bytes_per_second=7e8) == (
        "the hosts read 3 snapshots (1.7 MiB) themselves; 3 checksums compared only on the hosts, not on this machine",
        [],
    )


def test_hosts_without_the_set_get_a_stream(rebuild: Rebuild) -> None:
    way, warnings = rebuild.run()
    assert way.startswith("this machine sent 3 snapshots (1.7 MiB), because h1, h2, h3 can't read the backup")
    assert warnings == []


def test_files_that_differ_or_are_missing_on_hosts_come_from_here(rebuild: Rebuild) -> None:
    rebuild.share()
    flip_a_byte(rebuild.storage / "shard-1.rdb")
    (rebuild.storage / "shard-2.rdb").unlink()
    way, (differs, missing) = rebuild.run()
    assert way.startswith("the hosts read 1 snapshot (585.9 KiB) themselves; this machine sent 2 snapshots")
    text = f"h1 (192.0.2.1) can't use {rebuild.storage}/shard-1.rdb: its checksum is not that of the manifest"
    assert differs == ("backup-damaged", text + FROM_HERE)
    assert (missing[0], "No such file" in missing[1]) == ("backups-unreadable", True)


@pytest.mark.parametrize("shared", [True, False])
def test_no_server_gets_a_snapshot_that_is_damaged_everywhere(rebuild: Rebuild, shared: bool) -> None:
    flip_a_byte(rebuild.folder / "shard-2.rdb")
    if shared:
        rebuild.share()
    with pytest.raises(ShardwrightError, match=r"is damaged: shard-2: shard-2\.rdb has sha256") as caught:
        rebuild.open().run()
    assert (caught.value.code, [*rebuild.places[1].iterdir()]) == ("backup-damaged", [])


@pytest.mark.parametrize(
    ("program", "hang", "words"),
    [
        ("stat", "case $* in *%g*/storage/*) exec sleep 600;; esac", "no answer within"),
        ("tail", "case $2 in +1) head -c 1000; exec sleep 600;; +*) exec sleep 600;; esac", "no data for"),
    ],
    ids=["at once", "in the middle"],
)
def test_a_mount_that_hangs_is_given_up(rebuild: Rebuild, tmp_path, monkeypatch, program, hang, words) -> None:
    rebuild.share()
    stand_in(tmp_path, monkeypatch, program, hang)
    if program == "tail":  # on a busy machine, the search may need more than a short slice
        monkeypatch.setattr(SharedBackup, "find", lambda *_: str(rebuild.storage))
    monkeypatch.setattr(shared_backup, "SLICE_SECONDS", 1)
    monkeypatch.setattr(seed_transfer, "STALL_SECONDS", 0.1)
    way, warnings = rebuild.run()
    assert way.startswith("this machine sent 3 snapshots")
    assert [(code, words in text) for code, text in warnings] == [("backups-unreadable", True)] * 3


def test_a_full_disk_is_no_fault_of_the_backup_and_ends_the_other_hosts(
    rebuild: Rebuild, tmp_path, monkeypatch
) -> None:
    """At this bandwidth, the others would need a week."""
    rebuild.share()
    full = f'[ "$(readlink /proc/$$/fd/1)" != {rebuild.places[1]}/incoming ] || exec >/dev/full'
    stand_in(tmp_path, monkeypatch, "head", full)
    with pytest.raises(ShardwrightError, match="No space left") as caught:
        rebuild.open(bytes_per_second=3).run()
    assert (caught.value.code, rebuild.accepted()) == ("disk-full", [None] * 3)


def test_only_a_shared_export_that_is_still_to_be_mounted_may_have_the_set(rebuild: Rebuild) -> None:
    def readers(*mounts: MountSpec) -> int:
        access = replace(rebuild.files.access, spec=replace(rebuild.files.access.spec, mounts=mounts))
        return len(likely_readers(rebuild.open().source, replace(rebuild.files, access=access), rebuild.seeds))

    target = str(rebuild.folder.parents[2] / "mount")
    assert [readers(), readers(MountSpec("nfs:/a/{host}", target)), readers(MountSpec("nfs:/a", target))] == [0, 0, 3]
    rebuild.share()
    assert readers() == 3


def test_checksums_wait_only_if_nothing_else_depends_on_them(rebuild: Rebuild) -> None:
    folder = rebuild.folder
    flip_a_byte(folder / "shard-2.rdb")
    with pytest.raises(ShardwrightError, match="is damaged"), rebuild.open().source.plain("shard-2.rdb"):
        pass
    skipping = open_set(folder, folder, None, None, ["skips-damaged-shards"], defer=True)
    assert (len(skipping.backup.shards), skipping.deferred) == (2, set())
    (folder / "shard-3.rdb").write_bytes(b"REDIS0011")
    with pytest.raises(ShardwrightError, match=r"shard-2\.rdb has sha256.*shard-3\.rdb has sha256"):
        rebuild.open()


def test_a_read_on_this_machine_has_a_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    os.mkfifo(tmp_path / "silent")
    with pytest.raises(FileNotFoundError):
        next(file_parts.file_parts(tmp_path / "gone"))
    monkeypatch.setattr(file_parts, "STALL_SECONDS", 0.2)
    with pytest.raises(ShardwrightError, match="silent gave no data"):
        next(file_parts.file_parts(tmp_path / "silent"))


def test_the_steps_for_the_snapshots_are_counted_and_not_listed_as_changes(rebuild: Rebuild) -> None:
    for host in rebuild.files.hosts:  # its servers have run, as in a rebuild
        blueprint, state = host.blueprint_and_state
        host.keep(blueprint, replace(state, started=tuple((server.name, 1) for server in blueprint.servers)))
    rebuild.run()
    rebuild.files.write_record(rebuild.seeds, "a record")
    places = {host.spec.name: host.changes for host in rebuild.files.hosts}
    listing = change_list(Steps((), Layout()), places, rebuild.files.access.spec, {})
    assert listing.changes == ()
    assert listing.other_steps == 6
