"""Checks that a primary's host has enough memory to send a full copy to a restarted replica."""

from __future__ import annotations

from shardwright.errors import PlanError
from shardwright.model.seat import Seat
from shardwright.server.fork_memory import FORK_SHARE


def require_sync_memory(primary: Seat, used: int, available: int) -> None:
    """Reject a restart of replicas if the primary's host may not have the memory to send them a full copy.

    Args:
        primary: the primary of the replicas.
        used: bytes of memory that the primary uses.
        available: bytes that are available on its host; 0 if unknown.

    Raises:
        PlanError: ``sync-lacks-memory``.
    """
    need = used * FORK_SHARE
    if not available or need <= available:
        return
    raise PlanError(
        "sync-lacks-memory",
        f"{primary} holds {used / 2**20:,.0f} MiB, and {available / 2**20:,.0f} MiB are available on its host; sending a "
        f"whole copy to a restarted replica may take {need / 2**20:,.0f} MiB ({FORK_SHARE:.0%})",
        hint="free memory there (see: free -m), or lower maxmemory and let keys expire; then run again",
    )
