"""Modules of the servers: those that `cluster.yml` asks for, those that a server has loaded, and their indexes."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Module:
    """A module that every server should load.

    Attributes:
        path: its file on the hosts, or in the image.
        name: a name of `engines.known_modules`, or the one that the module gives itself; empty if not given.
        arguments: the words after the path in `loadmodule`.
        settings: its own directives, sorted by name.
        types: the types of its keys, as `TYPE` names them; empty if not given.
        local: its file on the control machine, for reading backups.
    """

    path: str
    name: str = ""
    arguments: tuple[str, ...] = ()
    settings: tuple[tuple[str, str], ...] = ()
    types: tuple[str, ...] = ()
    local: str = ""


@dataclass(frozen=True, slots=True)
class ModuleState:
    """A module that a server has loaded from a file: one row of `MODULE LIST`."""

    name: str
    version: int
    path: str
    arguments: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.name} ({self.path})"


@dataclass(frozen=True, slots=True)
class SearchIndexes:
    """The search indexes of a server or a backup. They are no keys: each server keeps their definitions itself.

    Attributes:
        count: how many there are.
        names: those that are known. A server may refuse to list them, valkey-search lists only those of one database,
            and older backups have no names.
    """

    count: int = 0
    names: frozenset[str] = frozenset()

    @classmethod
    def of_all(cls, several: Collection[SearchIndexes]) -> SearchIndexes:
        """The indexes that any of these has."""
        names = frozenset(name for one in several for name in one.names)
        return cls(max([len(names), *(one.count for one in several)]), names)
