"""Which settings to read from servers, and which of them differ from the default although nobody declared them.

Knows the engines' tables, not the spec. Secrets are never read, because views keep the answers, and views are printed.
Therefore the names come from the tables, and not from ``CONFIG GET *``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from functools import cache
from typing import Protocol

from shardwright.engines import Directive, Table, Version, engine_of, owner, same, table, tables
from shardwright.engines.reserved_directives import PER_SERVER
from shardwright.errors import SpecError

SECRETS = frozenset(
    {
        "requirepass",
        "masteruser",
        "primaryuser",
        "masterauth",
        "primaryauth",
        "tls-key-file-pass",
        "tls-client-key-file-pass",
        "user",
    }
)
"""Passwords, and the names that go with them."""
FORMED = frozenset({"cluster-node-timeout", "cluster-replica-no-failover", "repl-diskless-sync-delay"})
"""Settings that a topology always declares."""


class ServerFacts(Protocol):
    """What a server says about itself: its product, its version, and its answers to `CONFIG GET`."""

    @property
    def product(self) -> str:
        """``redis`` or ``valkey``."""

    @property
    def version(self) -> str:
        """As `INFO server` gives it."""

    @property
    def settings(self) -> Mapping[str, str]:
        """Values by name."""


@cache
def readable_settings() -> tuple[str, ...]:
    """Return every setting that `CONFIG GET` returns on some server, except secrets. Servers ignore unknown names."""
    known = {
        d.name for product in ("redis", "valkey") for t in tables(product) for d in t.directives.values() if _told(d)
    }
    return tuple(sorted(known - SECRETS))


def table_of(view: ServerFacts) -> Table | None:
    """Return the table for a server's product and version; None if it is neither Redis nor Valkey."""
    try:
        return table(engine_of(view.product).product, Version.parse(view.version))
    except SpecError:
        return None


def undeclared(view: ServerFacts, declared: Collection[str] = ()) -> Iterator[tuple[Directive, str]]:
    """Return settings that differ from the engine's default although nobody declared them, with the server's values.

    Only returns settings that users may set freely.

    Args:
        view: what a server says about itself, with all `readable_settings`.
        declared: names of declared settings, in any spelling.
    """
    known = table_of(view)
    if known is None:
        return
    wished = {known.canonical(name) for name in declared} | PER_SERVER
    for directive in (with_default_of(view, one) for one in known.directives.values()):
        found = view.settings.get(directive.name)
        free = _told(directive) and owner(directive.name) is None and directive.name not in wished
        if free and found is not None and directive.default is not None and not _same(view, directive, found):
            yield directive, found


def with_default_of(view: ServerFacts, directive: Directive) -> Directive:
    """Return the directive with its default on this server. The tables were read from nodes of a cluster."""
    if directive.name == "unixsocket":  # the tables have none, because their servers had a socket
        return replace(directive, default="")
    unsharded = directive.name == "databases" and view.settings.get("cluster-enabled") == "no"
    return replace(directive, default="16") if unsharded else directive


def _told(directive: Directive) -> bool:
    return not (directive.alias or directive.hidden or directive.file_only)


def _same(view: ServerFacts, directive: Directive, found: str) -> bool:
    assert directive.default is not None
    return same(engine_of(view.product), Version.parse(view.version), directive.name, directive.default, found)
