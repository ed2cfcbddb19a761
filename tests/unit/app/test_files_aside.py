"""Which sets of files aside a run names, and which it lets expire. The scripts are real, and run on a directory."""

from __future__ import annotations

import subprocess
import time
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from shardwright.app.data_safety.files_aside import judge_files, report_files_aside
from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.model.disk import Position, Start
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.server.disk_facts import parse_disk
from shardwright.spec.model import Mode

WRITTEN = 1_700_000_000
STALE = Start(WRITTEN + 60, Position(WRITTEN - 60, history="ours", offset=100))
"""A start of the primary with less than the set ``new`` has, and with more than ``old`` has."""
RESTARTED = Start(WRITTEN + 600, Position(WRITTEN + 500, history="later", offset=9))
WARNING = ("newer-files-aside", "new")
NOTE = ("shard-data", "new")


class Shard:
    """A primary, and a member with the sets ``old`` and ``new``."""

    def __init__(self, data):
        self.data, self.start, self.member_leads, self.uptime = data, STALE, False, 0.0
        self.slots = SlotSet()
        for name, moment, offset in (("old", WRITTEN - 600, 50), ("new", WRITTEN, 200)):
            (data / "aside" / name).mkdir(parents=True)
            (data / "aside" / name / "facts").write_text(f"format 1\nrdb {moment} 254 {moment} {offset} ours\n")

    def run(self, verb, *arguments):
        command = (*disk_command(verb, str(self.data), "valkey-server"), *arguments)
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout.splitlines()

    def disks(self, _stopped):
        sent = time.time()
        return {"b": parse_disk(self.run(DiskVerb.LOOK), str(self.data), sent=sent, received=time.time())}

    def mark_disks(self, _seats, verb, verdicts):
        assert self.run(verb, *verdicts) == ["marked"]

    def survey(self, *_):
        disk = self.disks(())["b"]
        files = {"aside": disk.aside, "reported": disk.reported, "newer": disk.newer, "replaced": disk.replaced}
        primary = {"answers": True, "loaded": self.start, "uptime": self.uptime}
        if self.member_leads:
            return [ShardSurvey("cache", Member("b", Seat("b", "b"), **files, **primary), ())]
        replica = Member("b", Seat("b", "b"), **files)
        return [ShardSurvey("cache", Member("a", Seat("a", "a"), **primary), (replica,), self.slots)]

    def report(self, *, marks=True, known=()):
        """The code and the set of each finding of a run."""
        environment = SimpleNamespace(spec=SimpleNamespace(mode=Mode.SENTINEL, hosts=()), mode=self)
        session = SimpleNamespace(environment=environment, installed=self, site=self, context=nullcontext, found=())
        return [
            (one.code, one.hint.split("--from ")[1].split()[0].split("/")[-1])
            for one in report_files_aside(session, dict(known), marks=marks)
        ]

    def expiring(self):
        """The sets with the mark from which the guard counts its days."""
        return {mark.parent.name for mark in self.data.glob("aside/*/reported")}


@pytest.fixture
def shard(tmp_path):
    return Shard(tmp_path)


def test_only_the_set_without_newer_writes_expires(shard):
    assert shard.report() == [WARNING]
    assert shard.expiring() == {"old"}


def replace_facts(shard, *lines):
    (shard.data / "aside/new/facts").write_text("\n".join(["format 1", "replica", *lines]))


@pytest.mark.parametrize(("seconds_later", "expiring"), [(20, {"new"}), (50, set())])
def test_a_base_stays_if_the_log_of_the_primary_ends_long_before(shard, seconds_later, expiring):
    replace_facts(shard, f"aof {WRITTEN}.5 0 sum 254 2.incr.aof")
    log_end = WRITTEN - seconds_later
    shard.start = Start(WRITTEN + 60, Position(log_end, log_end, by_write=True))
    findings = shard.report()
    assert WARNING not in findings
    assert (NOTE in findings) == ("new" not in expiring)
    assert shard.expiring() == expiring


@pytest.mark.parametrize(("base_size", "expires"), [(500, True), (400, False)])
def test_a_base_of_the_same_moment_expires_only_if_it_has_the_size_of_the_loaded_one(shard, base_size, expires):
    replace_facts(shard, f"aof {WRITTEN}.5 0 sum 254 2.incr.aof", f"base {base_size} {WRITTEN} {WRITTEN}.5")
    shard.start = Start(WRITTEN + 60, Position(WRITTEN, WRITTEN, at_least=0.0, base_size=500))
    assert WARNING not in shard.report()
    assert ("new" in shard.expiring()) == expires


@pytest.mark.parametrize("started", [WRITTEN - 60, WRITTEN + 60], ids=["while the primary ran", "before its start"])
def test_the_time_of_a_copy_shows_neither_newer_nor_older_writes(shard, started):
    replace_facts(shard, f"aof {WRITTEN}.5 90 sum 254 2.incr.aof", f"base 500 {WRITTEN - 900} {WRITTEN}.5")
    shard.start, shard.uptime = Start(started, log_until(WRITTEN - 600)), time.time() - started
    assert NOTE in shard.report()
    assert "new" not in shard.expiring()


def test_files_from_a_clock_that_was_ahead_are_not_older_than_an_empty_start(shard):
    replace_facts(shard, f"aof {time.time() + 3600} 90 sum 254 2.incr.aof")
    shard.start = Start(WRITTEN, None)
    assert NOTE in shard.report()


def test_a_later_snapshot_stays_if_the_primary_has_started_without_an_offset(shard):
    shard.start = Start(WRITTEN + 60, Position(WRITTEN - 60, WRITTEN - 60))
    assert NOTE in shard.report()
    assert "new" not in shard.expiring()


@pytest.mark.parametrize(("slots", "is_newer"), [("0-99 4000", True), ("100-3999", False)])
def test_files_are_compared_only_within_their_shard(shard, slots, is_newer):
    replace_facts(shard, f"aof {WRITTEN}.5 90 sum 254 2.incr.aof", f"slots {slots}")
    log_end = WRITTEN - 60
    shard.start = Start(WRITTEN + 60, Position(log_end, log_end, by_write=True, slots=SlotSet.parse("0-99")))
    assert (WARNING in shard.report()) == is_newer


@pytest.mark.parametrize(
    "start",
    [
        pytest.param(Start(WRITTEN + 60, None), id="a new server"),
        pytest.param(Start(WRITTEN + 60, Position(WRITTEN - 60, WRITTEN - 60, blank=True)), id="a restarted spare"),
        pytest.param(Start(WRITTEN - 60, None), id="a spare that is older than the files"),
    ],
)
@pytest.mark.parametrize("slots", ["0-1364,5462-6826,10923-12288", "0-2730", ""], ids=["quarter", "half", "none yet"])
def test_a_new_shard_is_not_compared_with_the_files_of_a_shard_that_gave_it_slots(shard, start, slots):
    replace_facts(shard, f"aof {WRITTEN}.5 90 sum 254 2.incr.aof", "slots 0-5461")
    shard.start, shard.uptime = start, time.time() - start.time
    shard.slots = SlotSet.parse(slots) if slots else SlotSet()
    assert ("shard-data", "new") in shard.report()
    assert "new" not in shard.expiring()


@pytest.mark.parametrize("slots", ["0-5461", "1365-5461"], ids=["all slots", "after a reshard"])
def test_an_empty_server_in_the_place_of_a_lost_primary_lacks_the_writes_of_its_shard(shard, slots):
    replace_facts(shard, f"aof {WRITTEN}.5 90 sum 254 2.incr.aof", "slots 0-5461")
    shard.start, shard.slots = Start(WRITTEN + 60, None), SlotSet.parse(slots)
    assert WARNING in shard.report()


def test_verify_changes_no_file(shard):
    assert WARNING in shard.report(marks=False)
    assert shard.expiring() == set()
    assert "newer" not in (shard.data / "aside/new/facts").read_text()


@pytest.mark.parametrize("member_leads", [False, True], ids=["restart", "failover"])
def test_a_newer_set_stays_when_the_primary_no_longer_shows_its_stale_start(shard, member_leads):
    shard.report()
    shard.start, shard.member_leads = RESTARTED, member_leads
    assert shard.report() == [WARNING]
    assert shard.expiring() == {"old"}


def test_it_also_stays_if_the_run_that_has_found_it_restarts_the_primary(shard):
    known = {}
    assert judge_files(shard.survey(), known)
    shard.start = RESTARTED
    assert shard.report(known=known) == []
    assert shard.expiring() == {"old"}
    assert shard.report() == [WARNING]


def test_the_last_writes_of_a_replaced_primary_stay(shard):
    (shard.data / "aside/new/replaced").touch()
    shard.start = RESTARTED
    assert WARNING in shard.report()
    assert "new" not in shard.expiring()


def test_the_days_that_an_earlier_release_has_begun_are_taken_back(shard):
    for name in ("old", "new"):
        (shard.data / "aside" / name / "reported").touch()
    assert shard.report() == [WARNING]
    assert shard.expiring() == {"old"}


def test_a_set_expires_once_its_member_leads_with_these_files(shard):
    shard.report()
    shard.start, shard.member_leads = Start(WRITTEN + 600, Position(WRITTEN, history="ours", offset=200)), True
    assert shard.report() == []
    assert shard.expiring() == {"old", "new"}
    shard.start = RESTARTED
    assert shard.report() == []


def test_an_import_that_ends_during_a_run_still_lets_its_set_expire(shard):
    for mark in ("reported", "imported"):
        (shard.data / "aside/new" / mark).touch()
    shard.mark_disks((), DiskVerb.REPORTED, ["newer:new"])
    assert shard.expiring() == {"new"}


def test_sets_that_no_run_saw_before_the_primary_restarted_stay_and_are_named_each_time(shard):
    shard.start = RESTARTED
    for _ in range(2):
        assert shard.report() == [("shard-data", "new"), ("shard-data", "old")]
    assert shard.expiring() == set()


def test_a_set_that_an_earlier_release_has_reported_still_expires(shard):
    (shard.data / "aside/old/reported").touch()
    shard.start = RESTARTED
    assert shard.report() == [("shard-data", "new")]
    assert shard.expiring() == {"old"}


def log_until(moment):
    return Position(moment, moment, by_write=True)


@pytest.mark.parametrize(
    ("role", "start", "expires"),
    [
        pytest.param("replica", Start(WRITTEN + 60, log_until(WRITTEN + 1)), True, id="both stopped at once"),
        pytest.param("replica", Start(WRITTEN + 60, log_until(WRITTEN + 20)), True, id="the replica stopped first"),
        pytest.param("replica", Start(WRITTEN - 60, log_until(WRITTEN - 70)), True, id="the primary ran on"),
        pytest.param("replica", Start(WRITTEN + 900, log_until(WRITTEN + 800)), False, id="time for two starts"),
        pytest.param("crashed", Start(WRITTEN - 60, log_until(WRITTEN - 70)), False, id="a former primary"),
        pytest.param("crashed", Start(WRITTEN + 60, log_until(WRITTEN + 20)), False, id="its successor restarted"),
    ],
)
def test_later_writes_of_the_primary_do_not_prove_that_it_has_the_earlier_ones(shard, role, start, expires):
    (shard.data / "aside/new/facts").write_text(f"format 1\n{role}\naof {WRITTEN}.5 90 sum 254 2.incr.aof\n")
    shard.start, shard.uptime = start, time.time() - start.time
    assert (("shard-data", "new") in shard.report()) != expires
    assert ("new" in shard.expiring()) == expires


def test_a_set_that_appears_between_the_look_and_the_mark_stays(shard):
    shard.mark_disks((), DiskVerb.REPORTED, ["older:old"])
    assert shard.expiring() == {"old"}
