"""Decides which server copies each shard for a backup, and which snapshots outlast a change of the cluster. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from shardwright.errors import PlanError
from shardwright.model.backup import CopyShard, ShardSnapshot
from shardwright.model.frozen import frozen
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import size
from shardwright.server.fork_memory import FORK_SHARE
from shardwright.server.load import ServerLoad

UNKNOWN_ROOM = 256 << 20
"""Bytes that forks may take together on a host whose free memory is not known."""


@frozen
class Fork:
    """The fork with which a server makes a snapshot.

    Attributes:
        need: bytes that it may take.
        room: where it takes them, in words. Forks with the same room share `free`.
        free: bytes that are free there.
    """

    need: int
    room: str
    free: int


def fork_need(load: ServerLoad) -> int:
    """Return the bytes that a fork of this server may take."""
    return int(load.memory * FORK_SHARE)


def fork_on_host(seat: Seat, load: ServerLoad, free: int | None) -> Fork:
    """Return a fork that shares the `free` bytes of its host with those of other servers; None: they are not known."""
    return Fork(fork_need(load), f"the host {seat.host}", UNKNOWN_ROOM if free is None else free)


def fork_in_pod(seat: Seat, load: ServerLoad, limit: int, request: int) -> Fork:
    """Return the fork of a pod with this limit and this request of memory; 0 for none.

    The node keeps only the request free for the pod. A fork that needs more shares the node's memory, which is not known.
    """
    reserved = request or limit  # as Kubernetes fills it in
    if load.memory + fork_need(load) > reserved:
        return fork_on_host(seat, load, None)
    return Fork(fork_need(load), f"the pod {seat}", (limit or reserved) - load.memory)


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
