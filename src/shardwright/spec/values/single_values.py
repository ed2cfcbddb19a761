"""Checks single values of `cluster.yml` that are not names: ports, versions, settings, snapshots, mount options.

Pure, like `names`. Each error says what was found and what is wanted.
"""

from __future__ import annotations

import re

from shardwright.engines import VersionRange
from shardwright.errors import SpecError
from shardwright.model.input_limits import SETTING_CHARACTERS
from shardwright.spec.model.max_unavailable import MaxUnavailable
from shardwright.spec.values.names import quoted, refuse

TIME_OF_DAY = r"([01][0-9]|2[0-3]):[0-5][0-9]"
FIRST_PORT = 1024
"""Lower ports need root."""
NUMBER_OR_SHARE = r"^ *(?:([0-9]{1,9})|([0-9]{1,3}(?:\.[0-9]{1,4})?)\s?%) *$"


def port(number: int) -> int:
    """A client port that does not need root."""
    if not 1 <= number <= 65_535:
        raise refuse("port-out-of-range", f"{number}", "a TCP port from 1024 to 65535")
    if number < FIRST_PORT:
        hint = (
            "the servers run as a user of their own, without the capability (CAP_NET_BIND_SERVICE) for ports below 1024"
        )
        raise refuse("port-privileged", f"{number}", "a TCP port from 1024 to 65535", hint)
    return number


def version(text: str) -> str:
    """A version or range of the engine."""
    try:
        return VersionRange.parse(text).text
    except SpecError as error:
        problem = error.problems[0]
        raise refuse(problem.code, problem.found, problem.wanted, problem.hint) from None


def setting(value: object) -> str:
    """A directive's value as text. Floats keep their original text, because `scalars` rejects all others."""
    if isinstance(value, bool):
        word = "yes" if value else "no"
        found = f"the truth value {str(value).lower()}"
        raise refuse("setting-truth-value", found, 'the servers\' own "yes" or "no"', f'write "{word}", with quotes')
    if isinstance(value, list):
        raise refuse(
            "setting-list", f"a list of {len(value)}", "one text", "write the arguments in one string, with spaces"
        )
    if isinstance(value, dict):
        hint = 'write the arguments as in redis.conf, such as  maxmemory: 1gb  or  rename-command: [FLUSHALL ""]'
        raise refuse("setting-type", "a map", "text or a number", hint)
    if not isinstance(value, str | int | float):
        raise refuse("setting-type", "nothing (null)", "text or a number", 'write a value, or "" for an empty one')
    if len(str(value)) > SETTING_CHARACTERS:
        raise refuse("setting-value", f"{len(str(value)):,} characters", f"at most {SETTING_CHARACTERS:,}")
    return str(value)


def save(value: object) -> tuple[int, int]:
    """``SECONDS CHANGES`` of a snapshot, as two numbers."""
    text = value if isinstance(value, str) else str(value)
    parts = re.fullmatch(r"([1-9]\d{0,8}) ([1-9]\d{0,9})", text) if value is text else None
    if parts is None:
        hint = "for none, write  save: []" if not text else 'for example "3600 1"'
        raise refuse("save-malformed", quoted(text), 'text "SECONDS CHANGES", both at least 1', hint)
    return int(parts[1]), int(parts[2])


def max_unavailable(value: object) -> MaxUnavailable:
    """A number of hosts or pods, or a share of them. A fraction such as 0.5 or 1.0 could mean either, so it is rejected."""
    code, wanted = "max-unavailable-malformed", "a whole number from 1, or a share above 0% and up to 100%"
    hint = "write a number, such as 2, or a share, such as 34%"
    if isinstance(value, float) and 0 < value < 1:
        raise refuse(code, str(value), wanted, f"for a share, write {round(value * 100, 2):g}%")
    if value is None:
        raise refuse(code, "nothing (null)", wanted, "remove the line to get the default")
    if not isinstance(value, str | int | float):
        raise refuse(code, "a list or a map", wanted, hint)
    found = quoted(value) if isinstance(value, str) else str(value).lower()
    parts = re.fullmatch(NUMBER_OR_SHARE, str(value))
    if parts is None or float(parts[2] or 0) > 100:
        raise refuse(code, found, wanted, hint)
    if not float(parts[1] or parts[2]):
        raise refuse(code, found, wanted, "write 1: a rolling restart takes at least one host or pod")
    return MaxUnavailable(int(parts[1])) if parts[1] else MaxUnavailable(percent=float(parts[2]))


def option(text: str) -> str:
    """One mount option."""
    if not re.fullmatch(r"[A-Za-z0-9_.:@/+=-]+", text):
        raise refuse(
            "mount-option-malformed", quoted(text), "one option, without comma or blank", "one list item for each"
        )
    return text


def time_of_day(text: str) -> str:
    """``HH:MM``."""
    if not re.fullmatch(TIME_OF_DAY, text):
        raise refuse("time-malformed", quoted(text), 'a time from "00:00" to "23:59"', 'for example "03:00"')
    return text
