"""What the script prints about a data directory becomes positions that compare rightly, whatever the hosts' clocks say."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardwright.members.replication.positions import Order, compare
from shardwright.server.disk_facts import parse_disk

NOW = 1_800_000_000


def disk(*facts: str, ahead: float = 0.0, fraction: str = ".5"):
    clock = f"clock {NOW + ahead:.0f}{fraction}"
    return parse_disk([clock, "now format 1", *facts, clock], "/data", sent=NOW + 0.4, received=NOW + 0.6)


def log(seconds_ago: float, *, ahead: float = 0.0, size: int = 500, tail: str = "", when: str = "now") -> str:
    return (
        f"{when} aof {NOW + ahead - seconds_ago + 0.001:.3f} {size} {tail or seconds_ago} 254 appendonly.aof.1.incr.aof"
    )


@pytest.mark.parametrize("ahead", [0, 3600, -3600])
def test_the_later_write_is_newer_even_if_the_clock_of_the_other_host_is_wrong(ahead):
    later, earlier = disk(log(60)), disk(log(70, ahead=ahead), ahead=ahead)
    assert compare(later.position, earlier.position) is Order.NEWER


@pytest.mark.parametrize(("tail", "order"), [("same", Order.SAME), ("other", Order.NEWER)])
def test_a_second_between_two_files_counts_only_if_they_end_with_different_writes(tail, order):
    assert compare(disk(log(60, tail="same")).position, disk(log(61, tail=tail)).position) is order


def test_a_write_in_the_future_is_of_unknown_age():
    assert compare(disk(log(-600)).position, disk(log(60)).position) is Order.UNKNOWN


def test_a_primary_that_was_idle_until_its_stop_has_all_of_a_replica_that_copied_it_later():
    primary = disk(log(900), f"now rdb {NOW - 10}.1 254 {NOW - 11} 7000 {'a' * 40}")
    replica = disk(log(300, size=0), "now replica", "now crashed")
    assert compare(replica.position, primary.position) is Order.SAME


def base(seconds_ago: float):
    """A replica whose append-only file has no write after its base."""
    return disk(log(seconds_ago, size=0), "now replica", "now crashed")


@pytest.mark.parametrize(("seconds_ago", "order"), [(10, Order.UNKNOWN), (60, Order.UNKNOWN), (90, Order.OLDER)])
def test_a_later_write_beats_the_base_of_a_replica_but_a_later_base_proves_nothing(seconds_ago, order):
    assert compare(base(seconds_ago).position, disk(log(60)).position) is order


def test_two_bases_of_the_same_moment_may_differ():
    assert compare(base(60).position, base(60).position) is Order.UNKNOWN


def test_a_primary_has_all_writes_until_its_own_base():
    assert compare(disk(log(10, size=0)).position, disk(log(60), "now replica").position) is Order.NEWER


def test_a_base_without_a_further_part_is_no_write():
    replica = disk(f"now aof {NOW - 10}.1 900 sum 254 appendonly.aof.2.base.rdb", "now replica")
    assert compare(replica.position, disk(log(60)).position) is Order.UNKNOWN


@pytest.mark.parametrize(
    "files",
    [[log(60), "now stale"], [f"now rdb {NOW - 60}.1 254 {NOW - 60} 7000 {'a' * 40}"]],
    ids=["sync", "snapshot"],
)
def test_a_later_base_beats_files_that_are_known_to_lack_writes(files):
    assert compare(base(10).position, disk(*files, "now crashed").position) is Order.NEWER


@pytest.mark.parametrize(("base_changed", "order"), [(899, Order.NEWER), (10, Order.UNKNOWN)], ids=["own", "copied"])
def test_the_time_of_files_that_were_copied_without_their_times_proves_nothing(base_changed, order):
    replica = disk(log(10), f"now base 70 {NOW - 900} {NOW - base_changed}.1", "now replica")
    assert compare(replica.position, disk(log(60)).position) is order


def test_dropping_an_incomplete_last_command_is_no_write():
    restarted = disk(log(1, size=480), log(900, size=500, when="start"), f"started {NOW - 2}")
    assert compare(restarted.position, disk(log(60)).position) is Order.OLDER


def test_a_late_snapshot_of_a_replica_that_had_lost_its_link_is_not_newer():
    primary = disk(f"now rdb {NOW - 900}.1 254 {NOW - 900} 7000 {'a' * 40}", "now crashed")
    replica = disk(f"now rdb {NOW - 10}.1 254 {NOW - 10} 300 {'b' * 40}", "now replica")
    assert compare(replica.position, primary.position) is Order.UNKNOWN


def test_the_empty_files_of_a_held_server_are_no_copy():
    empty = f"now aof {NOW - 5}.1 0 none 255 appendonly.aof.1.incr.aof"
    assert (disk(empty, "now unsynced").position, disk(empty).position.blank) == (None, True)


def test_a_date_without_fractions_is_a_clock_that_agrees():
    assert disk(log(60), fraction=".%N").position == disk(log(60)).position


def test_output_that_was_cut_off_is_no_disk():
    assert parse_disk([f"clock {NOW}", "now format 1"], "/data", sent=NOW, received=NOW) is None


WORDS = st.lists(st.sampled_from(["nan", "inf", "-1", "1e400", "7", "\x1b[2J", "x", str(NOW)]), max_size=6).map(
    " ".join
)
STARTS = st.sampled_from(
    ["now aof", "now base", "now slots", "now rdb", "now follows", "start aof", "started", "aside a aof", "damage"]
)


@given(st.lists(st.tuples(STARTS, WORDS).map(" ".join), max_size=6))
def test_nothing_that_the_user_of_the_server_writes_raises_an_error(lines):
    assert "\x1b" not in repr(disk(*lines).damage).encode().decode("unicode_escape")
