"""`Servers`: what a platform must know about the servers that a mode wants.

A platform configures and starts servers. It needs their seats and settings, and knows nothing about slots.
"""

from __future__ import annotations

from typing import Protocol

from shardwright.model.seat import Seat

Settings = tuple[tuple[str, str], ...]
"""Directives and values of a server's configuration."""


class Servers(Protocol):
    """All servers of one environment. A mode's topology is one."""

    @property
    def nodes(self) -> tuple[Seat, ...]:
        """Servers that have a role in the deployment."""

    @property
    def spares(self) -> tuple[Seat, ...]:
        """Servers that run without a role."""

    @property
    def live(self) -> Settings:
        """Settings that the mode changes temporarily while it forms a deployment."""

    @property
    def settings(self) -> Settings:
        """All other settings."""

    @property
    def defaults(self) -> Settings:
        """Further settings for the servers' files. A running server may lack them."""
