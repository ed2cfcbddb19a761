"""Saves the search indexes that an atomic import has brought.

RediSearch creates them on the target and its replicas, but writes nothing to their append-only files. After a restart,
these servers would have the keys without the index. An index arrives with the first slot, so on a new shard the files
are rewritten while they are still small.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from shardwright.engines.known_modules import SEARCH
from shardwright.errors import ApplyError
from shardwright.members.replication.control.read_indexes import read_indexes
from shardwright.members.replication.control.save_files import rewrite_aofs
from shardwright.members.replication.roll import restart_limit
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.modes.cluster.control.migration.redis_atomic_tasks import PHASE
from shardwright.modes.cluster.state import ClusterState
from shardwright.server.modules import loaded_module


class ArrivingIndexes:
    """Watches the indexes of the `targets` of imports. Make it before the first import.

    Args:
        targets: the primaries that get slots.
        before: the state that the phase was planned on.
        context: the ports and options of the run.
    """

    def __init__(self, targets: Iterable[Seat], before: ClusterState, context: RunContext) -> None:
        self._before, self._context = before, context
        self._targets = {seat for seat in targets if loaded_module(before.nodes[seat].view.modules, SEARCH)}
        self._saved = read_indexes(self._targets, context.transport) if self._targets else {}

    def save(self, receivers: Collection[Seat]) -> None:
        """Rewrite the append-only files in the shard of each of these targets that has new indexes.

        Raises:
            ApplyError: ``step-refused``.
        """
        watched = self._targets.intersection(receivers)
        if not watched:
            return
        for target, indexes in read_indexes(watched, self._context.transport).items():
            if indexes != self._saved.get(target):
                self._rewrite_files(target)
                self._saved[target] = indexes

    def _rewrite_files(self, target: Seat) -> None:
        primary = self._before.nodes[target]
        seats = [view.seat for view in (primary.view, *self._before.replicas_of(primary)) if view.aof_enabled]
        phase = Phase(PHASE, (), Until.CONFIGURED, restart_limit(primary.view.memory_used))
        if failures := rewrite_aofs(seats, phase, self._context):
            seat, reason = next(iter(failures.items()))
            raise ApplyError(
                "step-refused",
                f"'{PHASE}' stops: {seat} has got a search index, and would lose it at a restart: {reason}",
                hint=f"fix that, and send BGREWRITEAOF to {listed(failures)}; then run the same command again",
            )
