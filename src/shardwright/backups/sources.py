"""Decides which server copies each shard for a backup, and which snapshots outlast a change of the cluster. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from shardwright.errors import PlanError
from shardwright.model.backup import CopyShard, ShardSnapshot
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import size
from shardwright.server.fork_memory import fork_need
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
    needs = {seat: fork_need(loads[seat]) for seat in shard.replicas or (shard.primary,)}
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


def still_valid(
    snapshots: Mapping[str, ShardSnapshot], before: Sequence[ShardState], now: Sequence[ShardState]
) -> dict[str, ShardSnapshot]:
    """Return those snapshots, by shard, that can be in one set with snapshots of the shards as they are `now`.

    A failover concerns only its shard. But a slot that has moved may have been in any shard meanwhile, and the one with the
    highest epoch takes and returns it without a trace. So a new epoch without a new primary ends all snapshots.
    """
    if [(shard.name, shard.slots) for shard in before] != [(shard.name, shard.slots) for shard in now]:
        return {}
    changed = [(old, new) for old, new in zip(before, now, strict=True) if old.ownership != new.ownership]
    if any(old.primary == new.primary for old, new in changed):
        return {}
    failed_over = {old.name for old, _ in changed}
    if failed_over and any(snapshot.has_foreign_keys for snapshot in snapshots.values()):
        return {}  # the new epoch of a failover hides that of a move
    return {name: snapshot for name, snapshot in snapshots.items() if name not in failed_over}
