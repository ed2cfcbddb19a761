"""`Servers`: what a platform must know about the servers that a mode wants.

A platform configures and starts servers. It needs their seats and settings, and knows nothing about slots.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from shardwright.model.seat import Seat

Settings = tuple[tuple[str, str], ...]
"""Directives and values of a server's configuration."""


@dataclass(frozen=True, slots=True)
class HostSettings:
    """The settings and defaults that follow from the memory of one host. They take precedence there."""

    host: str
    settings: Settings
    defaults: Settings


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
        """All other settings. `maxmemory` may be a share: `settings_on` has what a server gets."""

    @property
    def defaults(self) -> Settings:
        """Further settings for the servers' files. A running server may lack them."""

    @property
    def by_host(self) -> tuple[HostSettings, ...]:
        """If `maxmemory` is a share: one item for each host whose memory is known."""


def staying_servers(servers: Servers) -> tuple[Seat, ...]:
    """All servers that may be members. Which of them are the spares depends on a cluster's past, not on its spec."""
    return (*servers.nodes, *(seat for seat in servers.spares if seat.stays_as_spare))


def settings_on(servers: Servers, host: str) -> dict[str, str]:
    """The `settings` and `live` of the servers on a host. They lack a share whose bytes are unknown."""
    settings = dict(servers.settings)
    for own in servers.by_host:
        if own.host == host:
            settings.update(own.settings)
    if settings.get("maxmemory", "").endswith("%"):
        del settings["maxmemory"]
    return settings | dict(servers.live)


def defaults_on(servers: Servers, host: str) -> dict[str, str]:
    """The `defaults` of the servers on a host."""
    return dict(next((own.defaults for own in servers.by_host if own.host == host), servers.defaults))
