"""`LostKeys`: the job that gives the slots without any copy to new primaries, with the keys of a backup.

`modes.cluster.control.restore.refill` plans it, and keeps clients from seeing a part of the keys. A deploy must follow.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial, reduce
from operator import or_, sub

from shardwright.app.backup.local_engine import keep_local_engine, local_modules
from shardwright.app.job import Job
from shardwright.app.restore import keys as restore
from shardwright.app.restore.preflight import require_running_fit
from shardwright.app.restore.source import omissions
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import ask
from shardwright.backups.control.restore_keys import HiddenKeyWriter, failed
from shardwright.backups.control.restore_proof import ServerWatch, differing_samples, missing_keys, require_none
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_keys import read_sizes
from shardwright.backups.control.snapshot_server import loaded_snapshot
from shardwright.errors import PlanError
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.client_limit import read_client_limits, without_client_limits
from shardwright.model.backup import RestoredKeys, ShardSnapshot
from shardwright.model.backup_place import place_arguments
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Phase, Plan, Step
from shardwright.model.progress import PhaseProgress
from shardwright.model.report import Finding, Severity
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import SlotSet, slot_of
from shardwright.modes.cluster.control.flush import flush_commands
from shardwright.modes.cluster.control.restore.refill import Refill, RefillRunner, plan_refill
from shardwright.modes.cluster.mode import ClusterMode


@dataclass
class LostKeys(Job[Step]):
    """One restore of lost shards from `source`. `findings` say afterwards what it has restored, and what not."""

    session: Session
    context: RunContext
    source: SetReader
    findings: tuple[Finding, ...] = field(init=False, default=())
    _refill: Refill = field(init=False)
    _runner: RefillRunner = field(init=False)
    _watch: ServerWatch = field(init=False)
    subject = "the restore"

    def plan(self) -> Plan[Step]:
        """See `Job.plan`, and `plan_refill`. It also refuses a backup that the new primaries could not take."""
        session, source, transport = self.session, self.source, self.context.transport
        assert isinstance(session.mode, ClusterMode)
        self._refill = plan_refill(session.mode.topology, self.context, partial(_shards_with_keys, session, source))
        shards = self._refill.shards
        if shards:
            _require_slots(source, reduce(or_, (shard.slots for shard in shards)))
            restore.require_memory(session, source.backup.shards, shards, transport)
            require_running_fit(session, source, snapshots_for(source, shards), shards, transport, flushes=True)
        self._watch = ServerWatch((shard.primary for shard in shards), transport, session.mode.servers.settings)
        self._runner = RefillRunner(self._refill, self.context, self._write, self._require_no_losses)
        return self._refill.plan

    def delegates(self, phase: Phase[Step]) -> bool:  # noqa: ARG002 - the mode carries out all of them
        """See `Job.delegates`."""
        return True

    def carry_out(self, phase: Phase[Step], progress: PhaseProgress) -> None:  # noqa: ARG002 - as in `Job`
        """See `Job.carry_out`."""
        self._runner.carry_out(phase)

    def rest(self, plan: Plan[Step]) -> Plan[Step]:
        """See `Job.rest`."""
        return self._runner.rest(plan)

    def remarks(self, plan: Plan[Step]) -> Iterable[str]:
        """See `Job.remarks`."""
        return () if plan.steps else (self._why_no_keys,)

    def finish(self) -> None:
        """Make the findings."""
        spec, backup = self.session.environment.spec, self.source.backup
        if not self._refill.shards:
            folder = shlex.quote(str(self.source.folder))
            hint = f"if keys are missing: shardwright restore {ENVIRONMENT} --from {folder} --shard NAME"
            self.findings = (Finding("not-restored", Severity.WARNING, spec.name, self._why_no_keys, hint),)
            return
        evicted = self._watch.evicted()
        for shard in self._refill.shards:
            text = f"the slots {shard.slots} are restored from {backup.name}; writes after {backup.made} are missing"
            text += RestoredKeys(evicted=evicted[shard.primary]).remarks
            self.findings += (Finding("restored", Severity.INFO, shard.name, text),)
        self.findings += tuple(omissions(self.source, spec))

    @property
    def _why_no_keys(self) -> str:
        slots = len(self._refill.unowned)
        if not slots:
            return "no shard is lost, so there are no keys to write"
        return f"{slots:,} slots are assigned without a restore: a server has their keys, or the backup has none"

    def _write(self) -> None:
        """Replace the keys of the new primaries, and prove the result."""
        session, context, source, shards = self.session, self.context, self.source, self._refill.shards
        for shard in shards:
            ask(context.transport, shard.primary, *flush_commands(context.transport, shard.primary))
        writers = [HiddenKeyWriter(shard, context.transport, check=self._require_no_losses) for shard in shards]
        limits = read_client_limits((shard.primary for shard in shards), context.transport)
        for snapshot in snapshots_for(source, shards):
            with (
                restore.loaded(session, source, snapshot, keep_local_engine(session), context) as reader,
                without_client_limits(limits, context),
            ):
                restore.require_readable(reader, writers[0])
                restore.write_keys(snapshot, reader, writers, context)
                require_none(differing_samples(writers, reader, self._watch))
        require_none(missing_keys(writers, source.backup.most_expiring, self._watch, exact=True, marked=False))
        self._require_no_losses()
        restore.save(restore.snapshots_needed(session, shards), source.backup, context)

    def _require_no_losses(self) -> None:
        for text in self._watch.losses():
            raise failed(text)


def snapshots_for(source: SetReader, shards: Sequence[ShardState]) -> list[ShardSnapshot]:
    """Return the snapshots that have slots of these shards."""
    return [snapshot for snapshot in source.backup.shards if any(snapshot.slots & shard.slots for shard in shards)]


def _require_slots(source: SetReader, slots: SlotSet) -> None:
    if lacking := reduce(sub, (one.slots for one in source.backup.shards), slots):
        hint = f"use another backup: shardwright backup list {place_arguments(source.folder.parent)}"
        raise PlanError("backup-damaged", f"{source.folder} lacks the lost slots {lacking}", hint=hint)


def _shards_with_keys(session: Session, source: SetReader, slots: SlotSet) -> list[str]:
    """The shards of the backup with keys in these slots. Its manifest can't tell: it counts no keys that expire."""
    _require_slots(source, slots)
    found = []
    for snapshot in source.backup.shards:
        if wanted := snapshot.slots & slots:
            program = keep_local_engine(session)
            modules = local_modules(session.environment.spec, program)
            with source.plain(snapshot.file) as file, loaded_snapshot(program, file, modules) as reader:
                if any(slot_of(row[0]) in wanted for _, rows in read_sizes(reader) for row in rows):
                    found.append(snapshot.shard)
    return found
