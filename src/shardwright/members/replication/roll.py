"""`roll`: the order of a rolling restart or upgrade, and what one restart needs. For both modes. Pure.

- Replicas restart first. So after a failover, the new primary is already up to date. This matters for upgrades: a newer
  replica can follow an older primary, but not always the other way round.
- Then each outdated primary hands over, and restarts as a replica. Without a successor, it restarts as it is.
- Only one member of a shard restarts at a time. Replicas that have lost their primary go first.

The order depends only on which servers are outdated and which are primaries. So a new plan after any turn contains the
rest of the old one.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.frozen import frozen
from shardwright.model.plan import Failover
from shardwright.model.seat import Seat

START_LIMIT = 120.0
"""Time limit in seconds for a server without data to stop, start, and find its primary."""
BYTES_A_SECOND = 10 * 2**20
"""The slowest speed at which a server loads its data, or a primary sends it."""


@frozen
class RollingShard:
    """The servers with the same data. `successor` takes over if the `primary` must restart; None if no replica can."""

    members: Sequence[Seat]
    primary: Seat
    successor: Seat | None


def roll(
    shards: Sequence[RollingShard],
    outdated: Collection[Seat],
    *,
    unlinked: Collection[Seat],
    domain: Callable[[Seat], str],
    alone: Collection[Seat] = (),
) -> Iterator[tuple[Seat, ...] | Failover]:
    """Yield each turn: the servers that restart together, or a failover.

    If all servers are outdated, one restarts alone first. If it does not come back, no other has been touched.

    Args:
        shards: all shards.
        outdated: their members that must restart.
        unlinked: replicas without a link to their primary.
        domain: names the servers that may be down together, such as by their host.
        alone: servers that must not restart together with others.
    """
    seats = [seat for shard in shards for seat in shard.members]
    waiting, primaries = set(outdated), {shard.primary for shard in shards}
    while waiting:
        replicas = _next_replicas(shards, waiting - primaries, unlinked, domain)
        if len(waiting) == len(seats) or any(seat in alone for seat in replicas):
            replicas = replicas[:1]
        if replicas:
            waiting.difference_update(replicas)
            yield replicas
            continue
        # Only primaries are left.
        shard = next(shard for shard in shards if shard.primary in waiting)
        if shard.successor is None:
            waiting.remove(shard.primary)
            yield (shard.primary,)
        else:
            primaries.remove(shard.primary)
            yield Failover(shard.successor, shard.primary)


def _next_replicas(
    shards: Sequence[RollingShard], waiting: Collection[Seat], unlinked: Collection[Seat], domain: Callable[[Seat], str]
) -> tuple[Seat, ...]:
    """The `waiting` replicas in the first domain that has any, one for each shard."""
    batches: dict[str, list[Seat]] = {}
    for shard in shards:
        replicas = [seat for seat in shard.members if seat in waiting]
        urgent = [seat for seat in replicas if seat in unlinked]
        firsts: dict[str, Seat] = {}
        for seat in urgent or replicas:
            firsts.setdefault(domain(seat), seat)
        for name, seat in firsts.items():
            batches.setdefault(name, []).append(seat)
    domains = (domain(seat) for shard in shards for seat in shard.members)
    return next((tuple(batches[name]) for name in domains if name in batches), ())


def restart_limit(memory: int) -> float:
    """Seconds for a server that uses `memory` bytes to stop, load its data, and copy that of its primary."""
    return START_LIMIT + 2 * memory / BYTES_A_SECOND


def may_have_damaged_aof(view: ObservedServer) -> bool:
    """Whether a write has failed, so that the server must rewrite its append-only file before it can load it."""
    return view.write_errors and view.aof_enabled
