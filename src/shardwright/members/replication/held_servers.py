"""Recognises a server that the guard holds, because it has no data or has not synced. Pure.

A held server feeds no replica. If it is a replica itself, it also serves no client and can't be elected, and the guard
releases it after its first full copy. Only a plan releases a held primary. `templates/sh/guard/hold.sh` has the settings.

A replica that starts with data is only *unsynced*: it serves clients, but is not elected before it has reached its primary.
The guard also releases it if it is promoted on purpose.
"""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.seat import Seat

COPY_DELAY = "repl-diskless-sync-delay"
FOR_EVER = "2147483647"
_ENDLESS = 100_000_000
"""The least delay of an unsynced replica. The guard notes the age of its files in that number."""
HOLD_SETTINGS = frozenset(
    {
        COPY_DELAY,
        "repl-diskless-sync",
        "repl-diskless-sync-max-replicas",
        "replica-announced",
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


def leads_with_copy(*, forked: int, replicated: int) -> bool:
    """Whether a held primary was a replica with a full copy before, so that it has its shard's data after all.

    That happens if a run ends before it has released a new replica. The guard's `has_copied` has the same rule.

    Args:
        forked: its `second_repl_offset`.
        replicated: bytes that it has received from primaries. Without any, that offset is from an old snapshot.
    """
    return forked > 1 and replicated > 0


def is_unsynced(server: ObservedServer) -> bool:
    """Whether the server has started as a replica with data, and has not been released."""
    delay = server.settings.get(COPY_DELAY, "")
    return delay.isdecimal() and _ENDLESS <= int(delay) < int(FOR_EVER)


def has_hold(settings: Mapping[str, str]) -> bool:
    """Whether a server with these settings is held or unsynced."""
    delay = settings.get(COPY_DELAY, "")
    return delay.isdecimal() and int(delay) >= _ENDLESS


def without_hold(settings: Mapping[str, str]) -> dict[str, str]:
    """The settings that no hold overrides."""
    return {name: value for name, value in settings.items() if name not in HOLD_SETTINGS}


def as_if_released(settings: Mapping[str, str], wanted: Mapping[str, str]) -> dict[str, str]:
    """The settings of a stranded replica or a spare. A plan must neither wait for its copy nor end its hold."""
    if not has_hold(settings):
        return dict(settings)
    return without_hold(settings) | {name: value for name, value in wanted.items() if name in HOLD_SETTINGS}


def awaits_first_copy(server: ObservedServer) -> bool:
    """Whether the server is a held replica that has not copied its primary yet."""
    return is_held(server) and not server.primary_link_up


def still_held(servers: Mapping[Seat, ObservedServer]) -> str:
    """The first held server that is not waiting for a copy, as text; empty if there is none."""
    for seat, server in servers.items():
        if server.primary_link_up and (is_held(server) or is_unsynced(server)):
            return f"{seat} has not been released yet"
    return ""
