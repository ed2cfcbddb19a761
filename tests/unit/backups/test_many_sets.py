"""A place with many sets: what commands read and keep in memory, and that a bad set concerns only itself."""

import json
import os
import tracemalloc
from dataclasses import replace

import pytest
from click.testing import CliRunner
from tests.kit.backups.written_sets import write_set

from shardwright.app.backup.chosen_set import chosen_set
from shardwright.app.backup.freshness import observe
from shardwright.app.backup.old_sets import OldSets
from shardwright.app.options.parse_request import parse_request
from shardwright.app.session import Session
from shardwright.backups.control import backup_directory
from shardwright.backups.control.backup_directory import read_set
from shardwright.backups.control.remote_stores import HostStore
from shardwright.backups.control.store import delete_backup, open_store, sets_to_choose_from
from shardwright.backups.manifest import to_json
from shardwright.errors import ObservationError
from shardwright.frontends.cli import main
from shardwright.model.backup import SnapshotCounts
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Remote
from shardwright.model.progress import no_progress
from shardwright.model.run import Command
from shardwright.model.slots import SlotSet

OWNER, STAGING, MOVED = (Owner("cache", {"host:6379": f"192.0.2.{n}:6379"}) for n in (1, 2, 3))
KEYS = (5462, 5461, 5461)
FEW, MANY = 5, 45


def write_sets(place, count):
    """Sets with a key in each slot, one a year. Their manifests have 34 kB."""
    for year in range(2031, 2031 + count):
        name = f"cache-{year}0101T000000Z-0000"
        folder = write_set(place, 1, KEYS, owner=OWNER).rename(place / name)
        backup = read_set(folder)
        shards = tuple(replace(shard, slot_counts=" ".join("1" * len(shard.slots))) for shard in backup.shards)
        (folder / "manifest.json").write_text(to_json(replace(backup, name=name, shards=shards)))
    return place


@pytest.fixture(scope="module")
def places(tmp_path_factory):
    return {count: write_sets(tmp_path_factory.mktemp("sets"), count) for count in (FEW, MANY)}


def listing(place, *options):
    return CliRunner().invoke(main, ["backup", "list", str(place), *options], catch_exceptions=False).stdout


def choose(place, owner):
    with chosen_set(place, owner, parse_request(Command.RESTORE, {"from_backup": place}), no_progress) as (source, _):
        assert source.folder == max(place.iterdir())


def keep_all(place):
    OldSets(Session(None, None, None, warn=pytest.fail), place, read_set(max(place.iterdir())), 1_000).delete()


def delete_oldest(place):
    delete_backup(write_set(place, 1, KEYS, owner=OWNER).rename(place / "cache-19990101T000000Z-0000"))


COMMANDS = {
    "list": listing,
    "verify": lambda place: observe(OWNER, place),
    "verify-without-own-set": lambda place: observe(STAGING, place),
    "restore": lambda place: choose(place, OWNER),
    "restore-to-new-hosts": lambda place: choose(place, MOVED),
    "keep": keep_all,
    "delete": delete_oldest,
}


def peak_of(command, place):
    tracemalloc.start()
    try:
        command(place)
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("name", COMMANDS)
def test_a_further_set_takes_only_the_memory_of_its_name_or_row(places, name):
    COMMANDS[name](places[FEW])  # for its imports
    growth = peak_of(COMMANDS[name], places[MANY]) - peak_of(COMMANDS[name], places[FEW])
    assert growth / (MANY - FEW) < 2_000


def test_verify_reads_only_the_newest_manifest(places, monkeypatch):
    paths, read = [], backup_directory.read_stored
    monkeypatch.setattr(backup_directory, "read_stored", lambda path: paths.append(path) or read(path))
    state = observe(OWNER, places[MANY])
    assert state.backup == "cache-20750101T000000Z-0000"
    assert [path.parent.name for path in paths if path.name == "manifest.json"] == [state.backup]


def test_the_manifest_of_the_largest_cluster_is_far_below_the_limit(places):
    backup = read_set(max(places[FEW].iterdir()))
    seats = {f"cache-{n}.prod.example.com:6379": f"[2001:db8::{n}]:6379" for n in range(2_000)}
    shards = []
    for number, seat in enumerate(seats):
        slots = SlotSet.of(*range(number, 16_384, 2_000))
        counts = {"counts": SnapshotCounts(10**10, 10**10, 0), "slot_counts": " ".join(["1000000000"] * len(slots))}
        shards.append(replace(backup.shards[0], node=seat, slots=slots, **counts))
    assert len(to_json(replace(backup, shards=tuple(shards), owner=Owner("cache", seats)))) < 2_000_000


def wrong_type(manifest):
    manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"made": None}))


def pipe(manifest):
    manifest.unlink()
    os.mkfifo(manifest)


@pytest.mark.parametrize(
    ("damage", "fault"),
    [
        (wrong_type, "manifest.json: made is null, wanted text"),
        (pipe, "manifest.json: no regular file"),
        (lambda manifest: os.truncate(manifest, 1 << 32), "manifest.json: more than 16,777,216 bytes"),
        (lambda manifest: manifest.with_name("shard-2.rdb").unlink(), "a file is missing, or has another size"),
    ],
)
def test_the_list_says_what_is_wrong_with_a_set(tmp_path, damage, fault):
    bad, good = (write_set(tmp_path, day, KEYS) for day in (1, 2))
    damage(bad / "manifest.json")
    first, second = listing(tmp_path).splitlines()
    assert first == f"{bad}  incomplete: it can't be restored ({fault})"
    assert second.startswith(f"{good}  2026-01-02T00:00:00Z  16,384 keys")
    assert json.loads(listing(tmp_path, "--json"))["backups"][0] == {
        "path": str(bad),
        "complete": False,
        "fault": fault,
    }


def test_a_renamed_set_is_ordered_by_its_manifest(tmp_path):
    first, second, third = (write_set(tmp_path, day, KEYS) for day in (1, 2, 3))
    second = second.rename(tmp_path / "before-the-upgrade")
    assert [listed.folder for listed in open_store(tmp_path).newest_first()] == [third, second, first]


def test_a_set_that_was_passed_over_stays_so_for_the_rest_of_a_run(tmp_path):
    manifest = write_set(tmp_path, 1, KEYS) / "manifest.json"
    whole, store = manifest.read_text(), open_store(tmp_path)
    wrong_type(manifest)
    first = [*store.newest_first()]
    manifest.write_text(whole)
    assert [*store.newest_first()] == first


class Storage:
    """The storage of hosts. `failures` says how many more reads of each set fail."""

    def __init__(self, directory, failures):
        self.directory, self.failures = directory, failures

    def sizes(self, _):
        return {
            one.name: {file.name: file.stat().st_size for file in one.iterdir()} for one in self.directory.iterdir()
        }

    def read(self, path, *_):
        name = path.split("/")[-2]
        if self.failures.get(name):
            self.failures[name] -= 1
            raise ObservationError("backups-unreadable", f"{name}: Input/output error")
        yield (self.directory / name / "manifest.json").read_bytes()


def remote_faults(directory, *failures):
    """What a remote says about three sets, the newest first, if so many reads of each fail."""
    names = [write_set(directory, day, KEYS).name for day in (3, 2, 1)]
    place = Remote("hosts", "/backups", Storage(directory, dict(zip(names, failures, strict=True))))
    return [listed.fault.rpartition(": ")[2] for listed in open_store(place).newest_first()]


def test_a_remote_manifest_that_cannot_be_read_hides_no_other(tmp_path):
    assert remote_faults(tmp_path, 9, 0, 9) == ["Input/output error", "", "Input/output error"]


def test_a_short_outage_of_a_remote_passes_over_no_set(tmp_path):
    assert remote_faults(tmp_path, 1, 0, 0) == ["", "", ""]


def test_a_remote_that_gives_no_manifest_is_unreadable(tmp_path):
    with pytest.raises(ObservationError, match="backups-unreadable"):
        remote_faults(tmp_path, 9, 9, 9)


def remote_with(directory, *sets):
    """A remote with a set for each pair of an owner and a number of failing reads, the newest first."""
    failures = {}
    for age, (owner, count) in enumerate(sets):
        name = owner.set_name(f"202601{9 - age:02}T000000Z")
        write_set(directory, 9 - age, KEYS, owner=owner).rename(directory / name)
        failures[name] = count
    return Remote("hosts", "/backups", Storage(directory, failures))


@pytest.mark.parametrize(
    ("sets", "day"),
    [
        pytest.param([(OWNER, 2), (OWNER, 0)], "20260109", id="an-older-one"),
        pytest.param([(STAGING, 0), (OWNER, 2)], "20260108", id="that-of-staging"),
    ],
)
def test_a_failed_download_makes_no_restore_take_another_set(tmp_path, sets, day):
    place = remote_with(tmp_path, *sets)
    request = parse_request(Command.RESTORE, {"from_backup": tmp_path})
    with pytest.raises(ObservationError, match=f"{day}.* may be the newest backup .* Input/output error"):
        chosen_set(place, OWNER, request, no_progress).__enter__()


def test_a_failed_download_of_an_older_set_stops_no_restore(tmp_path):
    store = open_store(remote_with(tmp_path, (OWNER, 0), (OWNER, 2), (STAGING, 2)))
    for _ in range(2):  # by the second pass, the remote would give them
        assert [listed.is_unseen for listed in sets_to_choose_from(store, OWNER)] == [False, True, True]


def test_a_failed_download_lets_nobody_delete_the_newest_set(tmp_path):
    place = remote_with(tmp_path, (OWNER, 2), (OWNER, 0))
    with pytest.raises(ObservationError, match=r"20260109.* may be the newest good backup.* Input/output error"):
        delete_backup(place / max(tmp_path.iterdir()).name)


def after_a_flush(directory):
    """A remote whose newest set is empty. It fails to give the manifest of the one before, which has keys."""
    place = remote_with(directory, (OWNER, 2))
    name = OWNER.set_name("20260110T000000Z")
    folder = write_set(directory, 10, (0, 0, 0), owner=OWNER).rename(directory / name)
    (folder / "manifest.json").write_text(to_json(replace(read_set(folder), name=name)))
    return place, read_set(folder)


def test_a_failed_download_makes_no_restore_take_an_emptied_set(tmp_path):
    place, _ = after_a_flush(tmp_path)
    request = parse_request(Command.RESTORE, {"from_backup": tmp_path})
    with pytest.raises(
        ObservationError, match=r"20260109.* may have keys that .*20260110.* lacks.* Input/output error"
    ):
        chosen_set(place, OWNER, request, no_progress).__enter__()


def test_the_second_copy_of_a_set_that_a_remote_fails_to_give_stays(tmp_path, monkeypatch):
    place, newest = after_a_flush(tmp_path)
    monkeypatch.setattr(HostStore, "read_record", lambda *_: b"")
    old = OldSets(Session(None, None, None, warn=pytest.fail), place, newest, 1)
    assert (old.keep, old.kept_names) == (1, [min(tmp_path.iterdir()).name])
