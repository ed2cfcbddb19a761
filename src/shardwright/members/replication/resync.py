"""What a replica copies when it comes back from a restart, and how long its primary is without it. Pure.

A snapshot contains the replication offset; an append-only file does not. So a replica with `appendonly yes` always
takes a full copy. Any other replica continues at its offset if the backlog of its primary has everything that was
written meanwhile. Tested with Redis 7.0 and 8.0, and Valkey 8.1 and 9.1.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from shardwright.members.replication.held_servers import COPY_DELAY, has_hold
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.rates import COPIED_BYTES, START
from shardwright.model.wording import count, size
from shardwright.server.last_save import skips_last_save

RESERVE = 2
"""The backlog should hold this many times the expected writes, because write traffic varies."""
USUAL_DELAY = 5
"""Seconds for which a primary waits by default before a full sync, so that several replicas can share it."""


@dataclass(frozen=True, slots=True)
class Resync:
    """How a replica comes back from a restart.

    Attributes:
        copied: size of the full copy in bytes; 0 if it needs none, None if the size is unknown.
        seconds: from its stop until it replicates again.
        written: bytes per second that its primary writes.
        backlog: size of the primary's replication backlog in bytes.
        enough: size of a backlog, in bytes, that would avoid the full copy; 0 if there is none, or if no backlog would
            help.
    """

    copied: int | None
    seconds: float
    written: int
    backlog: int
    enough: int = 0


def resync(server: ObservedServer, mates: Sequence[ObservedServer], *, at_once: bool = False) -> Resync | None:
    """How the server comes back as a replica, whatever its role is now.

    Args:
        server: the server to restart.
        mates: the other servers with the same data. Without any, the result is None.
        at_once: whether the run spares it the `USUAL_DELAY`. A primary then begins the sync within a second.
    """
    if not mates:
        return None
    data = max(view.load.dataset for view in (server, *mates))
    written = max((view.load.received for view in (server, *mates) if not view.syncing), default=0) if data else 0
    backlog = min(view.load.backlog for view in mates)
    away = START + data / COPIED_BYTES
    missed = round(written * away)
    resumes = knows_where_it_stood(server)
    if resumes and missed <= backlog:
        return Resync(0, away, written, backlog)
    keys = any(view.keys for view in (server, *mates))
    copied = (data or None) if keys else 0
    # The endless delay of a held server is not that of its primary.
    settings = next((view.settings for view in (server, *mates) if not has_hold(view.settings)), {})
    delay = int(settings.get(COPY_DELAY, USUAL_DELAY))
    if at_once and delay == USUAL_DELAY:
        delay = 1
    # The last save may have been of less data, so it can only raise the estimate.
    sending = max(data / COPIED_BYTES, *(view.load.save_seconds for view in (server, *mates))) if keys else 0
    return Resync(copied, away + delay + sending, written, backlog, RESERVE * missed if resumes else 0)


def backlog_advice(restarted: Iterable[Resync | None]) -> tuple[str, ...]:
    """The size of the replication backlog that would save restarted replicas a full copy; empty if none would help."""
    late = [one for one in restarted if one is not None and one.enough]
    if not late:
        return ()
    most = max(late, key=lambda one: one.enough)
    return (
        f"{count(len(late), 'restarted replica')} will need a full sync: up to {size(most.written)} are written in a "
        f"second, and the backlog holds {size(most.backlog)}. To avoid that, first set repl-backlog-size to "
        f"{most.enough // 2**20 + 1}mb, and deploy",
    )


def knows_where_it_stood(view: ObservedServer) -> bool:
    """Whether the server finds its replication offset in the file that it loads at its start.

    In a cluster with several databases, the guard makes it forget the offset unless the last write went to database 0.
    """
    one_database = view.settings.get("cluster-databases", "1") == "1"
    has_last_snapshot = view.settings.get("save") != "" and not skips_last_save(view.settings, aof=False)
    return one_database and not view.aof_enabled and has_last_snapshot
