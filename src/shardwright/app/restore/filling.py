"""Fills the new servers of a rebuild while no client can log in: by a `SeedBoot` if it can, otherwise by copying keys."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from shardwright.app.backup.data_access import unfinished_restore
from shardwright.app.data_safety.unfinished_restore import accepts
from shardwright.app.environment import Environment
from shardwright.app.executor import execute
from shardwright.app.restore.all_keys import AllKeys, shards_to_fill
from shardwright.app.restore.clocks import require_server_clocks
from shardwright.app.restore.earlier_rebuild import begun_record, new_record, read_record, write_record
from shardwright.app.restore.key_restore import RestoreStep
from shardwright.app.restore.preflight import require_fit, require_indexes
from shardwright.app.restore.seed_boot import NO_FILES, SeedBoot, way
from shardwright.app.restore.source import check_deferred, omissions
from shardwright.app.session import Session
from shardwright.app.site import AssignsVolumes
from shardwright.backups.control.ask_servers import read_loads
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_trial import read_target
from shardwright.errors import ApplyError
from shardwright.members.replication.key_watch import KeyWatch
from shardwright.members.run_context import RunContext
from shardwright.model.backup import BackupSet, RestoredKeys
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Phase, Plan
from shardwright.model.progress import PhaseProgress, reporting
from shardwright.model.report import Finding, Severity
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import count
from shardwright.ports import Transport
from shardwright.server.limits import is_cache
from shardwright.server.replies import printable

SECONDS = 10.0
_BEGIN = "note that the rebuild has begun"


def fill(session: Session, wanted: Environment, source: SetReader) -> None:
    """Form the cluster without clients, and restore the backup into it, unless an earlier run has completed that.

    The run must hold the cluster's lock, and the servers must run. `wanted` has the passwords of `cluster.yml`.

    Raises:
        ShardwrightError: the cluster can't be formed, or the restore failed. Clients stay out.
    """
    spec, backup = wanted.spec, source.backup
    session.find_servers()
    with session.context() as context:
        clients_may_write = accepts(context.transport, session.mode.servers.nodes, spec.security.login, SECONDS)
        restored = None if clients_may_write else _restore(session, context, source)
    if restored is not None:
        text = f"{count(restored.keys, 'key')} of {backup.name} are restored{restored.remarks}"
        text += f"; writes after {backup.made} are missing"
    elif (record := read_record(session)) is not None and record.shards:
        text = f"an earlier run has restored the data of {printable(record.backup)}"
    else:
        # Keys also come with a used volume or a copied directory. Only the record shows that a restore has ended.
        session.found += (_keys_of_unknown_origin(session, source),)
        return
    session.found += (Finding("restored", Severity.INFO, spec.name, text), *omissions(source, spec))


def _keys_of_unknown_origin(session: Session, source: SetReader) -> Finding:
    name, backup = session.environment.spec.name, source.backup.name
    if _is_older_data(session):
        text = f"the volumes of {name} had keys from before, so {backup} was not restored"
        hint = "if you want the backup instead, remove the cluster, and empty its volumes"
    else:
        text = f"{name} has keys, and no record shows that they are from {backup}, so they are left as they are"
        folder = shlex.quote(str(source.folder))
        hint = f"to add the keys that it lacks:  shardwright restore {ENVIRONMENT} --from {folder} --keys '*'"
    return Finding("not-restored", Severity.WARNING, name, text, hint)


def _restore(session: Session, context: RunContext, source: SetReader) -> RestoredKeys | None:
    """Restore by a seed boot, or else copy the keys. Return None if an earlier run has restored everything."""
    files, form = session.site.seed_files(), partial(_form, session)
    result = SeedBoot(session, context, source, files, form).run() if files else NO_FILES
    if isinstance(result, RestoredKeys):
        return replace(result, unproved=source.backup.slots_remark)
    # A seed boot is impossible, and `result` says why.
    form(context)
    whole = _is_older_data(session) or _has_saved_proof(session, source.backup)
    is_doubtful = not whole and _may_have_lost_marker(session, source.backup)
    if not is_doubtful and is_restored(session, context.transport, proved=whole):
        return None
    check_deferred(source, source.backup.shards, context.progress)
    copying = _KeysOfRebuild(session, context, source)
    with reporting(context.progress, "restore", way(result)):
        execute(session, copying)
    return copying.restored


@dataclass
class _KeysOfRebuild(AllKeys):
    """The rebuild has tried the snapshots before it started the servers. Its result goes into the record of rebuilds."""

    def checked_shards(self) -> Sequence[ShardState]:
        backup, transport = self.source.backup, self.context.transport
        shards = shards_to_fill(self.session, backup, transport, closed=True)
        targets = [read_target(transport, shard.primary) for shard in shards]
        # Their version may not have been known before.
        require_fit(self.session, self.source, backup.shards, targets)
        require_indexes(self.session, self.source, targets)
        require_server_clocks(self.session, self.source, shards, transport)
        return shards

    def plan(self) -> Plan[RestoreStep]:
        return Plan((Phase(_BEGIN, ()), *super().plan().phases))

    def carry_out(self, phase: Phase[RestoreStep], progress: PhaseProgress) -> None:
        if phase.name == _BEGIN:
            # A record without shards says that any keys are from this restore. It replaces that of data that was lost.
            write_record(self.session, begun_record(self.source.backup))
        else:
            super().carry_out(phase, progress)

    def finish(self) -> None:
        write_record(self.session, new_record(self.source.backup))


def is_restored(session: Session, transport: Transport, *, proved: bool = False) -> bool:
    """Return whether every shard has keys, and no restore into the cluster was interrupted.

    A shard without keys may have lost them in a crash, and with them the restore marker. But once the data was `proved`
    and saved, it is clients that have emptied it: they may have been let in before the servers restarted.
    """
    shards = session.mode.settled_shards(transport)
    if unfinished_restore(shards, transport):
        return False
    loads = read_loads(transport, (shard.primary for shard in shards))
    have_keys = [bool(load.keys) for load in loads.values()]
    return any(have_keys) if proved else all(have_keys)


def _is_older_data(session: Session) -> bool:
    """Whether any keys that the servers have were on their volumes before the rebuild."""
    site = session.site
    return isinstance(site, AssignsVolumes) and site.may_have_older_data() and read_record(session) is None


def _has_saved_proof(session: Session, backup: BackupSet) -> bool:
    """Whether an earlier run has proved all data of this backup, on servers that keep it when they restart."""
    persistence, record = session.environment.spec.persistence, read_record(session)
    return persistence.uses_disk and record is not None and record.covers(backup)


def _may_have_lost_marker(session: Session, backup: BackupSet) -> bool:
    """Whether keys may be only a part of this backup, although the servers have no restore marker.

    A cache may evict the marker. And a crash right after its removal may lose keys that were not on disk yet.
    """
    record = read_record(session)
    if record is None:
        return is_cache(dict(session.mode.servers.settings))
    return record.backup == backup.name and not record.shards


def _form(session: Session, context: RunContext) -> None:
    """Deploy without clients. Keys that this run saw before were those of an unfinished restore, and may be gone."""
    formed = session.mode.deploy(replace(context, keys=KeyWatch()), extra_findings=(), saved_plan=None)
    faults = formed.report.server_errors
    if fault := next((f for f in faults if f.code != "functions-differ"), None):  # a killed restore leaves that
        hint = fault.hint or f"see its state: shardwright status {ENVIRONMENT}"
        raise ApplyError("restore-not-formed", f"the cluster is not healthy: {fault.message}", hint=hint)
