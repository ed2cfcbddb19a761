"""Reads unquoted YAML scalars as YAML 1.2 does, and finds those that people may mean differently.

Imports no YAML library. Two kinds of scalars are rejected, with the quoted form as a hint: those that YAML 1.1 and 1.2
read differently (`no`, `0640`, `1_000`, `22:30`), and numbers that would lose their text (`7.10`). A guess would
sometimes be wrong.
Two exceptions: `yes` and `no` are allowed as values of settings, because servers use these words. And `backup.at`
takes only a time of day, so `22:30` has one meaning there.
"""

from __future__ import annotations

import difflib
import re
from dataclasses import dataclass

from shardwright.model.input_limits import DIGITS

_SECRET = re.compile(r"pass|secret|token|requirepass|auth", re.IGNORECASE)
_SECRET_FIELDS = ("password", "previous", "retired", "env", "file", "secret", "command", "open")
_USER_FIELDS = (*_SECRET_FIELDS, "role", "keys", "channels", "rules", "acl", "hashes")
_SECTIONS = ("tls", "users", "ssh")
"""Fields of the top level that people put under `security`."""
_NULLS = ("", "~", "null", "Null", "NULL")
_TRUE = ("true", "True", "TRUE")
_FALSE = ("false", "False", "FALSE")
_WORDS = re.compile(r"yes|Yes|YES|no|No|NO|on|On|ON|off|Off|OFF")
_DECIMAL = re.compile(r"[-+]?(0|[1-9][0-9]*)")
_OTHER_BASE = re.compile(r"[-+]?0[0-9_]+|[-+]?0[xX][0-9a-fA-F_]+|[-+]?0[oO][0-7_]+|[-+]?0[bB][01_]+")
_GROUPED = re.compile(r"[-+]?[0-9][0-9_]*_[0-9_]*(\.[0-9_]*)?")
_SEXAGESIMAL = re.compile(r"[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?")
_FLOAT = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_NO_NUMBER = re.compile(r"[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)")
_DATE = re.compile(r"\d{4}-\d{1,2}-\d{1,2}([Tt ].*)?")
_LONGEST_NUMBER = 100
"""Longer scalars are text. Some of the patterns above need quadratic time."""


@dataclass(frozen=True, slots=True)
class Read:
    """The value of a scalar. If `wanted` is not empty, the scalar is rejected and `value` is its text."""

    value: object
    code: str = ""
    wanted: str = ""
    hint: str = ""


def is_secret(path: tuple[str | int, ...]) -> bool:
    """Whether the value at `path` may be a secret.

    True for all of `security`, most fields of a user, and fields whose names suggest a secret.
    """
    if path[:1] == ("users",):
        return len(path) > 1 and path[2:3] not in (("role",), ("keys",), ("channels",))
    return path[:1] == ("security",) or any(isinstance(p, str) and _SECRET.search(p) for p in path)


def shown(path: tuple[str | int, ...], text: str, kind: str) -> str:
    """`text` for a message: printable and cut to 60 characters. Of a secret, only kind and length are shown."""
    if is_secret(path):
        return f"{kind} of {len(text)} characters, not shown"
    return printable(text if len(text) <= 60 else f"{text[:57]}...")


def printable(text: str) -> str:
    """The text with unprintable characters, which could control a terminal, as code points."""
    return "".join(c if c.isprintable() else f"<U+{ord(c):04X}>" for c in text)


def key_shown(above: tuple[str | int, ...], key: str) -> str:
    """A key for a message. Where secrets belong, it is hidden unless it resembles a known field."""
    known = _USER_FIELDS if above[:1] == ("users",) else _SECRET_FIELDS
    if is_secret(above) and key not in _SECTIONS and not difflib.get_close_matches(key[:60], known, n=1, cutoff=0.55):
        return f"<{len(key)} characters>"
    return shown((), key, "a key") if key else '""'


def read_plain(text: str, path: tuple[str | int, ...] = ()) -> Read:
    """The value of the unquoted `text` in YAML 1.2, or why it must be quoted."""
    if text in _NULLS:
        return Read(None)
    if text in _TRUE or text in _FALSE:
        return Read(text in _TRUE)
    if _WORDS.fullmatch(text):
        return _word(text, path)
    if len(text) > _LONGEST_NUMBER or path == ("backup", "at"):
        return Read(text)
    if _DECIMAL.fullmatch(text):
        return Read(int(text)) if len(text) <= DIGITS else Read(text)
    for pattern, said in _TRAPS:
        if pattern.fullmatch(text):
            return Read(text, "yaml-ambiguous", f"a plain number, or text in quotes; {said}", f'write "{text}"')
    if _FLOAT.fullmatch(text):
        return _float(text)
    return Read(text)


_TRAPS = (
    (_OTHER_BASE, "octal and hexadecimal are read differently by YAML 1.1 and 1.2"),
    (_GROUPED, "underscores are part of a number in YAML 1.1 and text in 1.2"),
    (_SEXAGESIMAL, "YAML 1.1 reads minutes and seconds (22:30 is 1350)"),
    (_NO_NUMBER, "this is not a number that any field takes"),
    (_DATE, "YAML 1.1 reads a date"),
)


def _word(text: str, path: tuple[str | int, ...]) -> Read:
    if path[:1] == ("settings",) and text in ("yes", "no"):
        return Read(text)
    truth = "true" if text.lower() in ("yes", "on") else "false"
    wanted = "true or false, or text in quotes: YAML 1.1 reads a truth value here and YAML 1.2 text"
    return Read(text, "yaml-ambiguous", wanted, f'write {truth}, or "{text}" in quotes if you mean the word')


def _float(text: str) -> Read:
    number = float(text)
    if repr(number) == text:
        return Read(number)
    said = f"{text} becomes the number {number!r}"
    return Read(text, "yaml-ambiguous", f"text in quotes: {said}", f'write "{text}"')
