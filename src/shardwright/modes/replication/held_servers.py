"""Recognises a server that the guard has started without data, and holds. Pure.

A held server feeds no replica. If it is a replica itself, it also serves no client and can't be elected, and the guard
releases it after its first full copy. Only a plan releases a held primary. `templates/sh/guard/hold.sh` has the settings.
"""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.model.seat import Seat
from shardwright.modes.replication.observed_server import ObservedServer

COPY_DELAY = "repl-diskless-sync-delay"
FOR_EVER = "2147483647"
HOLD_SETTINGS = frozenset(
    {
        COPY_DELAY,
        "repl-diskless-sync",
        "repl-diskless-sync-max-replicas",
        "replica-priority",
        "replica-serve-stale-data",
        "cluster-replica-no-failover",
    }
)
RELEASE_LIMIT = 10.0
"""Seconds that the guard may take to release a replica that has its copy."""


def is_held(server: ObservedServer) -> bool:
    """Whether the server has started without data, and has not been released."""
    return server.settings.get(COPY_DELAY) == FOR_EVER


def awaits_first_copy(server: ObservedServer) -> bool:
    """Whether the server is a held replica that has not copied its primary yet."""
    return is_held(server) and not server.primary_link_up


def still_held(servers: Mapping[Seat, ObservedServer]) -> str:
    """The first held server that is not waiting for a copy, as text; empty if there is none."""
    held = (seat for seat, server in servers.items() if is_held(server) and server.primary_link_up)
    return next((f"{seat} has not been released yet" for seat in held), "")
