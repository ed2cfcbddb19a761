"""`KeyRestore`: what the jobs share that write the keys of a backup to running primaries.

From the first key to the proof, a marker key in the cluster notes that the restore has not ended.
"""

from __future__ import annotations

import time
from abc import abstractmethod
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from shardwright.app.backup.data_access import note_keeper
from shardwright.app.backup.local_engine import keep_local_engine
from shardwright.app.data_safety.saved_data import sync_append_only_files
from shardwright.app.job import Job
from shardwright.app.restore import keys
from shardwright.app.restore.history import RestoreHistory
from shardwright.app.restore.source import expiry_notes
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import ask
from shardwright.backups.control.restore_keys import KeyWriter, failed
from shardwright.backups.control.restore_proof import ServerWatch
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_keys import read_batches
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.client_limit import read_client_limits, without_client_limits
from shardwright.model.backup import LoadFunctions, RestoredKeys, RestoreShard, SaveSnapshot, ShardSnapshot
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Phase, Plan
from shardwright.model.shard_state import ShardState
from shardwright.model.wire import Command
from shardwright.model.wording import duration
from shardwright.ports import Transport
from shardwright.server.commands import begin_restore

RestoreStep = RestoreShard | LoadFunctions | SaveSnapshot
END = "save"
"""The name of the last phase. It ends the restore even if there is nothing to save."""


@dataclass
class KeyRestore(Job[RestoreStep]):
    """One restore by copying keys.

    Attributes:
        source: the backup set.
        history: notes this restore for later runs; None in a rebuild, which has a record of its own.
        restored: what has become of the keys so far.
        shards: the shards of the deployment.
        writers: one for each of them.
        watch: notices if a primary that gets keys loses some.
    """

    session: Session
    context: RunContext
    source: SetReader
    history: RestoreHistory | None = None
    restored: RestoredKeys = field(init=False, default=RestoredKeys())
    shards: Sequence[ShardState] = field(init=False)
    writers: Sequence[KeyWriter] = field(init=False)
    watch: ServerWatch = field(init=False)
    _snapshots: dict[RestoreShard, ShardSnapshot] = field(init=False)
    _owners: Sequence[ShardState] = field(init=False)
    _marked: bool = field(init=False, default=False)
    subject = "the restore"

    @property
    @abstractmethod
    def summary(self) -> str:
        """What was restored, in words."""

    def plan_writing(
        self, snapshots: Sequence[ShardSnapshot], shards: Sequence[ShardState], owners: Sequence[ShardState]
    ) -> list[Phase[RestoreStep]]:
        """Return a phase for each snapshot, and start to watch the `owners`: those of `shards` that may get keys."""
        transport, overwrites = self.context.transport, HazardKind.OVERWRITES_KEYS in self.context.allowed
        writers = keys.key_writers(self.session, shards, transport, replace=overwrites)
        self.shards, self._owners = shards, owners
        self.writers = self.session.resources.enter_context(writers)  # they connect with their first key
        self.watch = ServerWatch((shard.primary for shard in owners), transport, self.session.mode.servers.settings)
        self._snapshots = {keys.step_of(snapshot): snapshot for snapshot in snapshots}
        return [Phase(str(step), (step,)) for step in self._snapshots]

    def delegates(self, phase: Phase[RestoreStep]) -> bool:
        """A snapshot can still be refused once it is loaded. So `writing` records its step only after that."""
        return any(isinstance(step, RestoreShard) for step in phase.steps)

    def remarks(self, plan: Plan[RestoreStep]) -> Iterator[str]:  # noqa: ARG002 - as in `Job`
        """See `Job.remarks`."""
        yield from expiry_notes(sum(snapshot.counts.expiring for snapshot in self._snapshots.values()))

    def finish(self) -> None:
        """Tell the user the result."""
        seconds = time.time() - self.session.started
        self.session.notes.append(f"restored {self.summary}{self.restored.remarks} ({duration(seconds)})")

    @contextmanager
    def writing(self, step: RestoreShard, pattern: bytes, marker: str) -> Iterator[Transport]:
        """Set the marker, and write the matching keys of a snapshot. Then provide its throw-away server, to compare.

        Raises:
            ShardwrightError: see `keys.require_readable` and `KeyCopy`.
        """
        session, context, snapshot = self.session, self.context, self._snapshots[step]
        limits = read_client_limits((shard.primary for shard in self.shards), context.transport)
        with (
            keys.loaded(session, self.source, snapshot, keep_local_engine(session), context) as reader,
            without_client_limits(limits, context),
        ):
            keys.require_readable(reader, self.writers[0], pattern)
            session.steps.add(step)
            self._mark(marker)
            copy = keys.key_copy(snapshot, context)
            copy.write(read_batches(reader, pattern), self.writers)
            self.restored += copy.result()
            yield reader

    def _mark(self, marker: str) -> None:
        if not self._marked:
            notes = [self.history.beginning(self._owners)] if self.history else []
            ask(self.context.transport, note_keeper(self.shards), *notes, begin_restore(marker))
            self._marked = True

    def end(self, phase: Phase[RestoreStep], unmark: Command, *, clients: bool) -> None:
        """Save the data, and send `unmark` to the marker's primary. That one saves last, so its snapshot has no marker.

        With `clients` that write meanwhile, a cache may evict as it always does.

        Raises:
            ApplyError: ``restore-failed``: a primary may have lost keys, or did not save them.
        """
        keeper, backup = note_keeper(self.shards), self.source.backup
        saves = [step for step in phase.steps if isinstance(step, SaveSnapshot)]
        keys.save([step for step in saves if step.node != keeper], backup, self.context)
        self._require_no_losses(clients=clients)
        self.restored = replace(self.restored, evicted=self.watch.evicted().total())
        notes = [self.history.ending()] if self.history else []
        ask(self.context.transport, keeper, *notes, unmark)
        keys.save([step for step in saves if step.node == keeper], backup, self.context)
        sync_append_only_files(self.session, self.context, [shard.primary for shard in self.shards])

    def _require_no_losses(self, *, clients: bool) -> None:
        primaries = {shard.primary for shard in self.session.mode.settled_shards(self.context.transport)}
        for seat in self.watch.seats:
            if seat not in primaries:
                raise failed(f"{seat} has been replaced during the restore")
        for text in self.watch.losses(evictions=not clients):
            raise failed(text)
        if clients:
            for text in self.watch.losses():
                self.session.warn(text)
