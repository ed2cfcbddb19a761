"""Modules of the servers: those that `cluster.yml` asks for, and those that a server has loaded."""

from __future__ import annotations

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
