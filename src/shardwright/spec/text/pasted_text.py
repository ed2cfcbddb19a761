"""Names what web pages, word processors and redis.conf leave in a YAML file, and a parser takes for part of a name.

Nothing is repaired here: the user's other tools read the file too.
"""

from __future__ import annotations

import re
import unicodedata

from shardwright.errors import Problem

_BLANKS = "\u00a0\u2000-\u200a\u202f\u205f\u3000"
_INVISIBLE = "\u00ad\u200b-\u200f\u202a-\u202e\u2060\ufeff"
_QUOTES = "\u2018-\u201f\u00ab\u00bb"
_DASHES = "\u2010-\u2015\u2022\u2212"
_REMEDIES = (
    (re.compile(f"[{_BLANKS}]"), "type a plain blank instead"),
    (re.compile(f"[{_INVISIBLE}]"), "it is invisible: delete it, or type the line again"),
    (re.compile(f"[{_QUOTES}]"), "type straight quotes instead: \" or '"),
    (re.compile(f"[{_DASHES}]"), "type a plain - instead"),
    (re.compile("[\uff0c\uff1a]"), "type a plain colon or comma instead"),
)
_LOOK_ALIKE = re.compile(f"[{_BLANKS}{_INVISIBLE}{_QUOTES}{_DASHES}\uff0c\uff1a]")
AS_FIELDS = "redis.conf's lines need a colon here, each on a line of its own:  maxmemory: 1gb"
REPEATED = {
    "bind": "[127.0.0.1, 10.0.0.1]",
    "client-output-buffer-limit": "[normal 0 0 0, replica 256mb 64mb 60]",
    "rename-command": '[FLUSHALL "", KEYS ""]',
    "save": "[3600 1, 300 100]",
}
"""Directives that have several lines in redis.conf, and may be lists under `settings`; with an example of each."""


def look_alike(text: str, path: str, line: int) -> Problem | None:
    """The problem with the first character in `text` that only looks like a blank, quote, dash, colon or nothing."""
    found = None if text.isascii() else _LOOK_ALIKE.search(text)
    if found is None:
        return None
    character = found[0]
    name = f"the character U+{ord(character):04X} ({unicodedata.name(character).lower()})"
    hint = next(remedy for kind, remedy in _REMEDIES if kind.match(character))
    return Problem("yaml-character", path, name, "a character of the keyboard", hint, line)
