"""Decides which server copies each shard for a backup. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.errors import PlanError
from shardwright.model.backup import CopyShard
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import size
from shardwright.server.fork_memory import FORK_SHARE
from shardwright.server.load import ServerLoad


def copy_step(shard: ShardState, loads: Mapping[Seat, ServerLoad], memory: Mapping[Seat, int]) -> CopyShard:
    """Choose the replica with the smallest lag that has memory for a fork; the primary only if no replica is in sync.

    Args:
        shard: the shard to copy.
        loads: what each of its servers holds.
        memory: bytes that are available to each server, as far as they are known.

    Raises:
        PlanError: ``backup-lacks-memory``.
    """
    needs = {seat: int(loads[seat].memory * FORK_SHARE) for seat in shard.replicas or (shard.primary,)}
    for seat, need in needs.items():
        if need <= memory.get(seat, need):
            load, databases = loads[seat], max(loads[shard.primary].databases, default=0) + 1
            return CopyShard(seat, shard.name, seat != shard.primary, load.keys, load.memory, databases)
    seat = next(iter(needs))
    raise PlanError(
        "backup-lacks-memory",
        f"{shard.name}: {seat} holds {size(loads[seat].memory)}; a snapshot may take {size(needs[seat])} more, and "
        f"{size(memory[seat])} are available there",
        hint="free memory on its host (see: free -m), or raise the memory limit of its pod",
    )
