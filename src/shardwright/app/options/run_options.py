"""Reads single values of options from text: consents, switches, sizes. Pure; `request` has the options themselves."""

from __future__ import annotations

import difflib
import re
from collections.abc import Collection, Iterable

from shardwright.engines.values import bytes_of
from shardwright.errors import OptionError, Problem, SpecError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.input_limits import DIGITS, PATTERN_CHARACTERS, is_count

CONSENTS = frozenset(kind.value for kind in HazardKind)
_SWITCHES = {
    **dict.fromkeys(("yes", "true", "on", "1", "y"), True),
    **dict.fromkeys(("no", "false", "off", "0", "n"), False),
}
_WANTED = "a size per second, such as 50mb, 512kb or 1gb"
_PATTERN = re.compile(r"(?:\\.|\[(?:\\.|[^]\\])+\]|[^[\\])*")


def read_bandwidth(text: str) -> float:
    """Convert a limit such as ``50mb`` or ``50mb/s`` to bytes a second.

    Raises:
        SpecError: ``bandwidth-unreadable``.
    """
    size = bytes_of(text.strip().lower().removesuffix("/s").removesuffix("ps"))
    if not size:
        raise SpecError([Problem("bandwidth-unreadable", "", repr(text[:60]), _WANTED)], file="bandwidth")
    return float(size)


def read_consents(words: Iterable[str]) -> tuple[str, ...]:
    """Check the names of allowed hazards. Otherwise, a misspelt name would only show when the run needs the consent.

    Raises:
        SpecError: ``consent-unknown``.
    """
    given = tuple(word.strip() for word in words if word.strip())
    problems = []
    for word in given:
        if word not in CONSENTS:
            near = difflib.get_close_matches(word, CONSENTS, n=1)
            wanted = f"one of {', '.join(sorted(CONSENTS))}"
            problems.append(Problem("consent-unknown", "", repr(word[:60]), wanted, near[0] if near else ""))
    if problems:
        raise SpecError(problems, file="allow")
    return given


def check_names(given: Iterable[str], known: Collection[str]) -> None:
    """Reject a name that resembles a known one, or is the beginning of one. All others are not for shardwright.

    Raises:
        SpecError: ``data-unknown``.
    """
    problems = []
    for name in given:
        if name in known:
            continue
        word = name.replace("-", "_").lower()
        # Users' scripts may have a `delete` or `delete_db` of their own. And a mistyped `delete_data` only keeps the data.
        ours = [other for other in known if other != "delete_data" or other == word]
        begun = sorted(other for other in ours if other.startswith(f"{word}_"))
        if near := begun or difflib.get_close_matches(word, ours, n=1, cutoff=0.8):
            problems.append(Problem("data-unknown", "", repr(name[:60]), " or ".join(near)))
    if problems:
        raise SpecError(problems, file="--data")


def read_switch(name: str, value: object) -> bool:
    """Convert a value such as ``yes`` or ``off`` to a bool. pyinfra has already converted some of them.

    Raises:
        SpecError: ``switch-unreadable``: the value is neither on nor off.
    """
    word = str(value).strip().lower()
    if word not in _SWITCHES:
        raise SpecError([Problem("switch-unreadable", "", repr(str(value)[:60]), "yes or no")], file=name)
    return _SWITCHES[word]


def read_pattern(name: str, value: object) -> str:
    """Check a pattern for names of keys. Servers take any text, but a broken one matches other keys than were meant.

    Raises:
        OptionError: ``option-refused``.
    """
    if isinstance(value, bool) or not isinstance(value, str | int):  # pyinfra and YAML convert what they can
        found, remedy = f"the {type(value).__name__} {str(value)[:60]}", "give one pattern at a time, as a text"
    elif not (text := str(value)):  # an unset variable of the shell must not mean all keys
        found, remedy = "empty", "for all keys, write '*'"
    elif len(text) > PATTERN_CHARACTERS:
        found, remedy = f"longer than {PATTERN_CHARACTERS:,} characters", "write * for a part of the name"
    elif not text.isprintable():
        found, remedy = f"{text[:60]!r}, which is not printable", "write ? for each such byte"
    elif not _PATTERN.fullmatch(text):
        found, remedy = f"{text[:60]!r}, with an unfinished [ ] or \\", "to match [ or \\ itself, put \\ before it"
    else:
        return text
    raise OptionError("option-refused", f"{name} is {found}, wanted a pattern such as 'user:*'", hint=remedy)


def read_seconds(name: str, value: object) -> int:
    """Convert the value of `name` to whole seconds.

    Raises:
        SpecError: ``seconds-unreadable``.
    """
    text = str(value).strip()
    if not is_count(text):
        wanted = f"a whole number of seconds, 0 or more, of at most {DIGITS} digits"
        raise SpecError([Problem("seconds-unreadable", "", repr(text[:60]), wanted)], file=name)
    return int(text)
