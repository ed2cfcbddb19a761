"""The times of lines in a log file. `tests/integration/cli/test_logs.py` reads what real servers write."""

from __future__ import annotations

import pytest

from shardwright.server.log_lines import times_in_file, without_login, without_time

S = 10**9
NOON = 1_767_268_800 * S  # date -ud '2026-01-01 12:00' +%s
HOUR = 3600 * S


def test_a_crash_report_stays_with_its_crash_and_the_guard_with_the_next_start() -> None:
    lines = [
        "of a line that is cut off",
        "7:M 01 Jan 2026 11:00:00.000 * Ready",
        "=== VALKEY BUG REPORT START: Cut & paste starting from here ===",
        "7:M 01 Jan 2026 12:00:00.000 # Crashed by signal: 11",
        "------ STACK TRACE ------",
        "shardwright-guard: a replica has taken over",
        "8:C 01 Jan 2026 15:00:00.000 * Valkey is starting",
        "shardwright-guard: [shard-silent] refused",
    ]
    hours = [(time - NOON) / HOUR for time in times_in_file(lines, NOON + 7 * HOUR, 0)]
    assert hours == [-1, -1, 0, 0, 0, 3, 3, 7]


@pytest.mark.parametrize(("modified", "assumed"), [(NOON + S, 0), (NOON + HOUR + 100 * S, 23 * HOUR // 4)])
def test_the_zone_is_that_of_the_last_write_unless_the_file_was_touched(modified: int, assumed: int) -> None:
    assert times_in_file(["7:M 01 Jan 2026 17:45:00.000 * Ready"], modified, assumed) == [NOON]


@pytest.mark.parametrize(
    "line",
    [
        "7:signal-handler (1767268800) Received SIGTERM scheduling shutdown...",
        'time="2026-01-01T12:00:00Z" level=info msg="Redis Metrics Exporter"',
        '{"pid":7,"role":"primary","timestamp":"2026-01-01T07:00:00.000-05:00","level":"notice","message":"Ready"}',
    ],
)
def test_a_time_with_a_zone_is_taken_as_it_is(line: str) -> None:
    assert times_in_file([line], NOON + 2 * HOUR, HOUR) == [NOON]


def test_an_impossible_date_is_no_time() -> None:
    assert times_in_file(["7:M 31 Feb 2026 12:00:00.000 * from a script"], NOON, 0) == [NOON]


def test_only_the_time_and_logins_are_taken_out() -> None:
    assert without_time("7:X 01 Jan 2026 12:00:00.000 # +sdown master") == "7:X # +sdown master"
    assert without_login(">>> 'sentinel auth-pass cache old word'") == ">>> 'sentinel auth-pass ***'"
    assert without_login(">>> 'user app on >old'") == ">>> 'user ***'"
    assert without_login(">>> 'maxmemory much'") == ">>> 'maxmemory much'"
