"""`Wanted`: the part of a topology that both modes have."""

from __future__ import annotations

from collections.abc import Collection
from typing import Protocol

from shardwright.model.resize import Resize
from shardwright.model.seat import Seat
from shardwright.model.server_modules import Module
from shardwright.model.servers import Servers


class Wanted(Servers, Protocol):
    """What the servers should run. The topology of each mode has these properties."""

    @property
    def name(self) -> str:
        """The name of the deployment."""

    @property
    def product(self) -> str:
        """``redis`` or ``valkey``."""

    @property
    def versions(self) -> str:
        """The version range, as text."""

    @property
    def bundled(self) -> bool:
        """Whether the engine is the one that comes with shardwright."""

    @property
    def sharded(self) -> bool:
        """Whether the servers run in cluster mode."""

    @property
    def left_out(self) -> Collection[Seat]:
        """Servers whose files this run does not write."""

    @property
    def resize(self) -> Resize:
        """The limits on memory that change. It is empty until a run has asked the platform."""

    @property
    def modules(self) -> tuple[Module, ...]:
        """The modules of every server."""
