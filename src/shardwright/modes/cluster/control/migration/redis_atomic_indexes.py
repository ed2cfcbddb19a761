"""Brings search indexes to a target with the atomic import of one slot, and saves them there.

Each import sends the definitions again. If one has an alias that the target knows already, RediSearch frees an
uninitialised pointer, which can crash the target (`IndexSpec_RdbLoad`, 8.4 to 8.10). RediSearch 8.8 does not list
aliases. So a source with indexes exports only one slot, and only to a target that has none. The rest moves key by key.

RediSearch creates the indexes on the target and its replicas, but writes nothing to their append-only files. After a
restart, these servers would have the keys without the index. So these files are rewritten, while they are still small.
"""

from __future__ import annotations

from collections.abc import Collection

from shardwright.engines.known_modules import SEARCH
from shardwright.errors import ApplyError
from shardwright.members.replication.control.save_files import rewrite_aofs
from shardwright.members.replication.roll import restart_limit
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.module_data import require_indexes_of
from shardwright.model.plan import Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.wording import listed
from shardwright.modes.cluster.control.migration.redis_atomic_tasks import PHASE
from shardwright.modes.cluster.state import ClusterState
from shardwright.server.modules import loaded_module


class ArrivingIndexes:
    """Watches the indexes of both ends of some moves. Make it before the first import.

    Args:
        steps: the moves.
        before: the state that the phase was planned on.
        context: the ports and options of the run.
    """

    def __init__(self, steps: Collection[MigrateSlots], before: ClusterState, context: RunContext) -> None:
        self._before, self._context = before, context
        searching = [step for step in steps if loaded_module(before.nodes[step.node].view.modules, SEARCH)]
        ends = {seat for step in searching for seat in (step.node, step.target)}
        indexes = require_indexes_of(ends, context.transport) if ends else {}
        self.indexed = {step for step in searching if indexes[step.node].count}
        """The moves whose sources have indexes."""
        self.carriers: dict[Seat, MigrateSlots] = {}
        """For each target without indexes, the move whose first slot brings them."""
        self._unsaved = set[Seat]()
        for step in searching:
            if step not in self.indexed:
                continue
            if not indexes[step.target].count:
                self.carriers.setdefault(step.target, step)
            # A target with one slot may have got it from a run that ended before the rewrite.
            if step.target in self.carriers or len(before.nodes[step.target].slots) <= 1:
                self._unsaved.add(step.target)

    def save(self) -> None:
        """Rewrite the append-only files in the shards that have got indexes. Their replicas must have caught up.

        Raises:
            ApplyError: ``step-refused``.
        """
        for target in sorted(self._unsaved):
            self._rewrite_files(target)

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
