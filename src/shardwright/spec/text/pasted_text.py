"""Names what web pages, word processors, git and other tools leave in a YAML file.

A parser calls all of this a syntax error, or takes it for part of a name. Nothing is repaired here: the user's other
tools read the file too.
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
_FREE_TEXT = re.compile(r""""[^"]*"|'[^']*'|(?:^|(?<=\s))#.*""")
"""Quoted text and comments may have any character."""
_LEFTOVERS = (
    (re.compile(r" {0,8}(```|~~~)"), "a Markdown fence", "remove this line, and the one that closes the fence"),
    (re.compile(r"<{7}( |$)"), "the marks of a merge conflict", "resolve the conflict, and remove its marks"),
    (
        re.compile(r"\$ANSIBLE_VAULT;"),
        "a file that ansible-vault has encrypted",
        "decrypt it with ansible-vault decrypt: the file holds no password, only where to get it",
    ),
    (re.compile(r" *(//|/\*)"), "a comment as in JavaScript", "begin comments with #"),
    (re.compile(r"\{\\rtf"), "a document in Rich Text Format", "save it as plain text"),
    (re.compile(r"<(!doctype )?html", re.IGNORECASE), "a web page", "download the raw file instead"),
)
_TEMPLATE = re.compile(r"\{\{|\{%")
_DIRECTIVE = re.compile(r" +[a-z][a-z0-9-]* +[^:]*")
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


def leftover(text: str, last_line: int) -> Problem | None:
    """What another tool left in a `text` that is no valid spec, up to the line where the parser stopped."""
    for number, line in enumerate(text.split("\n", last_line)[:last_line], 1):
        for pattern, found, hint in _LEFTOVERS:
            if pattern.match(line):
                return Problem("yaml-syntax", "", found, "only YAML", hint, number)
    return None


def cause_near(text: str, line: int) -> Problem | None:
    """Why the parser stopped at `line`, if that line or one just before it was pasted or not filled in."""
    lines = text.split("\n", line)[:line]
    bare = ((number, _FREE_TEXT.sub("", lines[number - 1]).rstrip("\r ")) for number in range(len(lines), 0, -1))
    section = next((row for row in reversed(lines) if row[:1].isalpha()), "")
    looked_at = 0
    for number, row in bare:
        if problem := look_alike(row, "", number):
            return problem
        if _TEMPLATE.search(row):
            hint = "fill in the template first; quote the text if you mean the braces"
            return Problem("yaml-syntax", "", "a template's placeholder", "its value", hint, number)
        if section.startswith("settings:") and _DIRECTIVE.fullmatch(row):
            return Problem("yaml-syntax", "settings", "a directive without a colon", "NAME: VALUE", AS_FIELDS, number)
        looked_at += bool(row)
        if looked_at == 2:
            break
    return None
