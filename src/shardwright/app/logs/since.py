"""Reads the value of ``--since``, in the forms of kubectl and the common ones of journalctl."""

from __future__ import annotations

import re
from datetime import datetime, time, timedelta

from shardwright.server.log_lines import nanoseconds

_UNITS = {
    **dict.fromkeys(("s", "sec", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86400),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86400),
}
_PART = r"(\d+(?:\.\d+)?) ?([a-z]+) ?"
_DAYS_AGO = {"today": 0, "yesterday": 1}


def read_since(text: str, now: datetime) -> int:
    """The time that `text` means, as `LogQuery.since`. `now` and times without a zone are local.

    Raises:
        ValueError: it is no time; the message says what is.
    """
    try:
        return max(nanoseconds(_time(text.strip(), now)), 0)
    except ValueError, KeyError, OverflowError, OSError:
        wanted = (
            "a duration (10m, 1h30m, 2d), a time (14:05, '2026-12-28 14:05', 2026-12-28T14:05Z), today or yesterday"
        )
        raise ValueError(f"{text!r} is not {wanted}") from None


def _time(text: str, now: datetime) -> datetime:
    words = text.lower()
    if words == "now":
        return now
    if words in _DAYS_AGO:
        return datetime.combine(now.date() - timedelta(days=_DAYS_AGO[words]), time())
    if re.fullmatch(rf"-?({_PART})+(ago)?", words):
        parts = re.findall(_PART, words.removesuffix("ago"))
        return datetime.fromtimestamp(now.timestamp() - sum(float(number) * _UNITS[unit] for number, unit in parts))
    if re.fullmatch(r"\d\d?:\d\d(:\d\d)?", text):
        return datetime.combine(now.date(), time(*map(int, text.split(":"))))  # type: ignore[arg-type]
    return datetime.fromisoformat(re.sub(r" UTC$", "Z", text))
