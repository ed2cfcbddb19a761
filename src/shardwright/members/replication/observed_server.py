"""What both modes know about a running server. The views of each mode add to it."""

from __future__ import annotations

from typing import Protocol

from shardwright.model.server_modules import ModuleState
from shardwright.server.load import ServerLoad
from shardwright.server.running_settings import ServerFacts


class ObservedEngine(Protocol):
    """The program that a server or a Sentinel runs."""

    @property
    def product(self) -> str:
        """``redis`` or ``valkey``."""

    @property
    def version(self) -> str:
        """The version in `INFO server`."""


class ObservedProcess(ObservedEngine, Protocol):
    """What a server or a Sentinel reports about its process."""

    @property
    def run_id(self) -> str:
        """Changes with every restart."""

    @property
    def pid(self) -> int:
        """The process ID on its host."""


class ObservedServer(ServerFacts, ObservedProcess, Protocol):
    """What a server reports about itself."""

    @property
    def port(self) -> int:
        """The port for clients."""

    @property
    def keys(self) -> int:
        """The number of keys that the server has."""

    @property
    def primary_link_up(self) -> bool:
        """Whether the link to the primary is up; true for a primary."""

    @property
    def syncing(self) -> bool:
        """Whether the server is receiving a full copy from its primary."""

    @property
    def aof_enabled(self) -> bool:
        """Whether it keeps an append-only file."""

    @property
    def failing(self) -> tuple[str, ...]:
        """Why it can't write to its disk, in words; empty if it can."""

    @property
    def write_errors(self) -> bool:
        """Whether it has refused writes since its start, because it could not write to its disk."""

    @property
    def load(self) -> ServerLoad:
        """Data and clients of the server, to judge what changed settings would do to them."""

    @property
    def modules(self) -> tuple[ModuleState, ...] | None:
        """The modules that it has loaded from files; None if it does not tell."""
