"""The configuration directives of each product and series, as read from real servers (`data/*.json`).

Knows nothing about how shardwright uses them: see `reserved_directives` and `settings`.
A version without its own table uses the nearest older one of its product. `Table.known` is then False, so callers can
say that they are guessing. `scripts/engine-directives` creates the table of a server binary.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from importlib.resources import files

from shardwright.engines.version import Version, VersionRange


@dataclass(frozen=True, slots=True)
class Directive:
    """One directive of one server version.

    Attributes:
        kind: ``bool``, ``int``, ``octal``, ``memory``, ``memory-or-percent``, ``enum``, ``string`` or ``special``.
        live: whether `CONFIG SET` can change it; otherwise it needs a restart.
        default: value without a configuration; None if it depends on the machine.
        values: values of an enum; for `notify-keyspace-events`, the letters that Redis 7.0 does not have.
        span: lowest and highest integer.
        words: whether it has several arguments in the file (``save 3600 1``), which must not be quoted as one.
        alias: the current name, if this is an old one.
        hidden: whether ``CONFIG GET *`` omits it.
        file_only: whether it works only in the configuration file.
        refuses: values that this build rejects, with the reason.
    """

    name: str
    kind: str
    live: bool
    default: str | None = None
    values: tuple[str, ...] = ()
    span: tuple[int, int] | None = None
    words: bool = False
    alias: str | None = None
    hidden: bool = False
    file_only: bool = False
    refuses: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class Table:
    """The directives of one server version. `known` is False if another series stands in for the requested one."""

    product: str
    version: Version
    directives: Mapping[str, Directive]
    known: bool = True

    def get(self, name: str) -> Directive | None:
        """The directive `name`, in upper or lower case."""
        return self.directives.get(name.lower())

    def canonical(self, name: str) -> str:
        """The current spelling of `name` (``slave-priority`` -> ``replica-priority``)."""
        directive = self.get(name)
        return (directive.alias if directive else None) or name.lower()

    @property
    def series(self) -> str:
        """Product and series: ``valkey 8.1``."""
        return f"{self.product} {self.version.major}.{self.version.minor}"


@cache
def tables(product: str) -> tuple[Table, ...]:
    """All tables of a product (``redis`` or ``valkey``), oldest first."""
    directory = files(__package__) / "data"
    read = [_read(f.read_text("utf-8")) for f in directory.iterdir() if f.name.startswith(f"{product}-")]
    if product == "valkey":
        # Valkey 7.2 is a fork of Redis 7.2 with the same directives. Compared with a server of this version.
        read.append(Table(product, Version(7, 2, 7), table("redis", Version(7, 2)).directives))
    return tuple(sorted(read, key=lambda t: t.version.series))


def table(product: str, version: Version) -> Table:
    """The table for a version: of its own series, else the nearest older one, else the oldest."""
    fitting = [t for t in tables(product) if t.version.series <= version.series]
    chosen = fitting[-1] if fitting else tables(product)[0]
    return chosen if chosen.version.series == version.series else _guess(chosen)


def tables_in(product: str, wanted: Version | VersionRange) -> tuple[Table, ...]:
    """The tables for a version or range, oldest first; at least one."""
    if isinstance(wanted, Version):
        return (table(product, wanted),)
    touched = tuple(t for t in tables(product) if wanted.touches(t.version.series))
    if touched:
        return touched
    return (table(product, wanted.low),)


def is_newer_than_known(product: str, wanted: Version | VersionRange) -> bool:
    """Whether a version, or all of a range, is newer than every table. Only the server knows what it accepts then."""
    oldest = wanted if isinstance(wanted, Version) else wanted.low
    return oldest.series > tables(product)[-1].version.series


def newer_advice(product: str) -> str:
    """How to get a name past the checks if only a version that is newer than all tables has it."""
    major, minor = tables(product)[-1].version.series
    return f'if it is new after {product} {major}.{minor}, ask for version ">{major}.{minor}"'


def _guess(chosen: Table) -> Table:
    return Table(chosen.product, chosen.version, chosen.directives, known=False)


def _read(text: str) -> Table:
    raw = json.loads(text)
    directives = {name: _directive(name, row) for name, row in raw["directives"].items()}
    return Table(raw["product"], Version.parse(raw["version"]), directives)


def _directive(name: str, row: dict[str, object]) -> Directive:
    values, span, refuses = row.get("values", []), row.get("range"), row.get("refuses", {})
    assert isinstance(values, list)
    assert isinstance(refuses, dict)
    default, alias = row.get("default"), row.get("alias")
    return Directive(
        name=name,
        kind=str(row["type"]),
        live=row["live"] is True,
        default=None if default is None else str(default),
        values=tuple(values),
        span=(span[0], span[1]) if isinstance(span, list) else None,
        words=row.get("words") is True,
        alias=None if alias is None else str(alias),
        hidden=row.get("hidden") is True,
        file_only=row.get("file") is True,
        refuses=tuple(refuses.items()),
    )
