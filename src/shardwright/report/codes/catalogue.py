"""The catalogue of codes, from the TOML files in this directory. They are read once, when the first code is needed.

There is one file for each area, so that related codes are together. The codes of a group share `where`. A code with a
star stands for three codes, with `host`, `rack` and `zone`. A mistake in a file is an error: if the entry were skipped,
a real code would be reported as unknown.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from types import MappingProxyType
from typing import Any

from shardwright.errors import Problem, SpecError

_LEVELS = ("host", "rack", "zone")
_NAMES: dict[type, str] = {str: "text", dict: "a table", list: "a list of tables"}


@dataclass(frozen=True, slots=True)
class Entry:
    """What a code means, where and why it occurs, and what to do. Whole sentences, except `where`.

    `details` has the corner cases that the manual leaves out, in lines that are printed as they are.
    """

    meaning: str
    where: str
    cause: str
    remedy: str
    details: str = ""


class _Mistake(ValueError):
    """A mistake in a file: its path, what was found, and what is wanted."""

    def __init__(self, path: str, found: str, wanted: str) -> None:
        super().__init__(found)
        self.problem = Problem(
            "catalogue-malformed", path, found, wanted, "correct the file, or install shardwright again"
        )


@cache
def catalogue() -> Mapping[str, Entry]:
    """All entries by code, from the files of the package.

    Raises:
        SpecError: ``catalogue-malformed``.
    """
    directory = files(__package__)
    return parsed((file.name, file.read_text("utf-8")) for file in directory.iterdir() if file.name.endswith(".toml"))


def parsed(sources: Iterable[tuple[str, str]]) -> Mapping[str, Entry]:
    """Parses catalogue files into entries by code.

    Args:
        sources: file names, for messages, and their text.

    Raises:
        SpecError: ``catalogue-malformed``, with the file and the key of the first mistake.
    """
    found: dict[str, Entry] = {}
    for name, text in sources:
        try:
            for path, code, entry in _entries(_document(text)):
                if code in found:
                    raise _Mistake(path, "a second entry for this code", "one entry for each code, in all files")
                found[code] = entry
        except _Mistake as mistake:
            raise SpecError([mistake.problem], file=name) from None
    return MappingProxyType(found)


def _document(text: str) -> dict[str, Any]:
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise _Mistake("", str(error), "valid TOML") from None


def _entries(document: dict[str, Any]) -> Iterator[tuple[str, str, Entry]]:
    """Each entry with its path and code."""
    (groups,) = _fields("", document, group=list)
    for number, group in enumerate(groups):
        where, rows = _fields(f"group[{number}]", group, where=str, codes=dict)
        for written, row in rows.items():
            path = f"group[{number}].codes.{written}"
            optional = {"details": str} if isinstance(row, dict) and "details" in row else {}
            meaning, *texts = _fields(path, row, meaning=str, cause=str, remedy=str, **optional)
            for level in _LEVELS if "*" in written else ("",):
                yield path, written.replace("*", level), Entry(meaning, where, *texts)


def _fields(path: str, table: Any, **wanted: type) -> list[Any]:
    """The values of a table that has exactly these keys and no empty values."""
    if not isinstance(table, dict):
        raise _Mistake(path, repr(table), "a table")
    for key in sorted(table.keys() - wanted.keys()):
        raise _Mistake(f"{path}.{key}".lstrip("."), "an unknown key", " and ".join(wanted))
    for key, kind in wanted.items():
        value = table.get(key)
        if not isinstance(value, kind) or not value:
            found = "nothing" if value is None else repr(value)
            raise _Mistake(f"{path}.{key}".lstrip("."), found, f"{_NAMES[kind]} that is not empty")
    return [table[key] for key in wanted]
