"""Reads the times in the logs of Redis and Valkey, in every `log-format` and `log-timestamp-format`. Pure.

The usual format has local time without a zone, and some lines have no time at all. That matters only for files: the
journal and the kubelet record their own time for each line.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime

from shardwright.model.log import SECOND

_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_TIME = (
    rf"(?P<day>\d\d) (?P<month>{'|'.join(_MONTHS)}) (?P<year>\d{{4}}) (?P<clock>\d\d:\d\d:\d\d\.\d{{3}})"
    r"|(?P<iso>\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d))"
    r"|(?P<milliseconds>\d{13})"
    r"|\((?P<seconds>\d{10})\)"
)
_PLAIN = re.compile(rf"(?P<process>\d+:(?:[A-Z]|signal-handler) )(?:{_TIME}) ", re.ASCII)
_FIELD = re.compile(
    rf'(?:pid=\d+ role=\S+ timestamp=|\{{"pid":\d+,"role":"\w+","timestamp":|time=)"(?:{_TIME})"', re.ASCII
)
"""Valkey's logfmt and JSON, and the exporter's format."""
_OPENING = re.compile(r"shardwright-guard: |\*\*\* FATAL CONFIG FILE ERROR|=== \w+ BUG REPORT START")
_QUOTED_LOGIN = re.compile(r"^(>>> '\s*(?:\S*(?:pass|auth)\S*|user|sentinel\s+\S*pass\S*))\s.*", re.IGNORECASE)
_ZONE_STEP = 15 * 60 * SECOND
_WIDEST_ZONE = 14 * 3600 * SECOND
_WRITE_DELAY = 5 * SECOND


def without_time(text: str) -> str:
    """A line without the time that the server has put in. Lines in logfmt and JSON stay whole."""
    found = _PLAIN.match(text)
    return found["process"] + text[found.end() :] if found else text


def without_login(text: str) -> str:
    """A server quotes the line of its configuration that it rejects. Hide the arguments if they may be a password."""
    return _QUOTED_LOGIN.sub(r"\1 ***'", text)


def times_in_file(lines: Sequence[str], modified: int, utc_offset: int) -> list[int]:
    """The time of each line at the end of a log file, in nanoseconds since 1970.

    A line without a time belongs to the line before it, as a stack trace does. But the guard's lines, a rejected
    configuration and the title of a crash report belong to what follows, which may be days later.

    Args:
        lines: the last lines of the file.
        modified: when the last of them was written.
        utc_offset: how far the server's clock is probably ahead of UTC, in nanoseconds.
    """
    offset = _offset(lines[-1], modified, utc_offset) if lines else 0
    times = [_time(line, offset) for line in lines]
    previous = None
    for number, (line, time) in enumerate(zip(lines, times, strict=True)):
        if time is not None:
            previous = time
        elif _OPENING.match(line):
            previous = None
        times[number] = previous
    following, filled = modified, []
    for time in reversed(times):
        following = following if time is None else time
        filled.append(following)
    return filled[::-1]


def _offset(last_line: str, modified: int, assumed: int) -> int:
    """The server's offset from UTC. Its TZ may differ from the host's, so compare its last line with the file's time."""
    local = _time(last_line, 0)
    if local is None or local == _time(last_line, SECOND):
        return assumed
    offset = round((local - modified) / _ZONE_STEP) * _ZONE_STEP
    fits = abs(local - modified - offset) <= _WRITE_DELAY and abs(offset) <= _WIDEST_ZONE
    return offset if fits else assumed


def _time(line: str, utc_offset: int) -> int | None:
    found = _PLAIN.match(line) or _FIELD.match(line)
    if found is None:
        return None
    if found["milliseconds"]:
        return int(found["milliseconds"]) * SECOND // 1000
    if found["seconds"]:
        return int(found["seconds"]) * SECOND
    try:
        if found["iso"]:
            return nanoseconds(datetime.fromisoformat(found["iso"]))
        month = _MONTHS.index(found["month"]) + 1
        local = datetime.fromisoformat(f"{found['year']}-{month:02}-{found['day']}T{found['clock']}")
    except ValueError:
        return None
    return nanoseconds(local.replace(tzinfo=UTC)) - utc_offset


def nanoseconds(time: datetime) -> int:
    """A time as `LogLine` has it."""
    return round(time.timestamp() * 10**6) * 1000
