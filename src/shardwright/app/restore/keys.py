"""The use case `restore`: writes the keys and functions of a backup set into running servers.

Each snapshot is loaded into a temporary server on this machine. From there, its keys are copied to the primaries that
own their slots. So no server is stopped, no host needs extra servers, and the mode and the number of shards may differ.
`app.restore.rebuild` keeps clients out meanwhile.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path

from shardwright.adapters.command_stream import CommandStream
from shardwright.app.backup.data_access import (
    connect,
    finish_restore,
    free_memory,
    members,
    note_keeper,
    undisturbed,
    unfinished_restore,
)
from shardwright.app.backup.local_engine import local_engine
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import SECONDS, ask, read_functions, read_info, read_loads
from shardwright.backups.control.restore_keys import KeyWriter, StreamKeyWriter, failed, restore_keys
from shardwright.backups.control.restore_proof import differing_samples, missing_data, require_none
from shardwright.backups.control.set_reader import SetReader, open_set
from shardwright.backups.control.snapshot_keys import read_keys
from shardwright.backups.control.snapshot_server import SEAT, SLOWEST, available_memory, loaded_snapshot
from shardwright.backups.restore_hazards import Room, memory_hazards
from shardwright.errors import PlanError, ShardwrightError
from shardwright.model.auth_state import DEFAULT
from shardwright.model.backup import BackupSet, LoadFunctions, RestoreShard, SaveSnapshot, ShardSnapshot
from shardwright.model.consent import missing_consent
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard, Phase, Until
from shardwright.model.progress import Moment, ProgressEvent, spaced
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import slot_of
from shardwright.modes.replication.control.bandwidth import BandwidthLimit
from shardwright.modes.replication.control.save_files import save_snapshots
from shardwright.modes.run_context import RunContext
from shardwright.ports import Transport
from shardwright.server.commands import END_RESTORE, begin_restore, load_function, restore_key
from shardwright.server.error_replies import RefusalReason, reason_of
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number
from shardwright.spec.model import ClusterSpec

CONSENT = "overwrites-keys"


@dataclass(frozen=True, slots=True)
class RestorePlan:
    """What a restore writes, and to which shards. `saves`: primaries that have snapshots, but no append-only file."""

    backup: BackupSet
    targets: tuple[ShardState, ...]
    saves: tuple[SaveSnapshot, ...]

    @property
    def steps(self) -> tuple[RestoreShard | LoadFunctions | SaveSnapshot, ...]:
        """All steps, in order."""
        names = tuple(sorted(self.backup.functions))
        functions = (LoadFunctions(shard.primary, names) for shard in self.targets if names)
        return (*map(_step, self.backup.shards), *functions, *self.saves)


def open_backup(folder: Path, request: Request) -> SetReader:
    """Check the set in `folder` with the keys and consents of a run. For errors, see `open_set`."""
    return open_set(folder, request.identity, request.signers, request.allow)


def plan_restore(session: Session, backup: BackupSet, transport: Transport, *, closed: bool = False) -> RestorePlan:
    """Plan a restore; changes nothing. `closed`: no client could log in yet, so all keys come from a restore.

    Raises:
        ShardwrightError: the cluster is not whole, not empty, too small, or holds a part of another backup.
    """
    shards = session.mode.settled_shards(transport)
    if CONSENT not in session.request.allow:
        begun = unfinished_restore(shards, transport)
        if begun not in ("", backup.name):
            text = f"the cluster holds a part of the backup {begun}, and {backup.name} would be mixed with it"
            remove = f"shardwright remove {ENVIRONMENT} --data confirm_data={session.environment.spec.name}"
            hint = f"{finish_restore(begun)}  or give up its data: {remove}"
            raise PlanError("restore-unfinished", text, hint=hint)
        if not (begun or closed):
            _require_empty(shards, transport)
    require_memory(session, backup.shards, shards, transport)
    return RestorePlan(backup, shards, snapshots_needed(session, shards))


def snapshots_needed(session: Session, shards: Sequence[ShardState]) -> tuple[SaveSnapshot, ...]:
    """Return the steps that save restored data, if the servers have snapshots, but no append-only file."""
    persistence = session.environment.spec.persistence
    return tuple(SaveSnapshot(shard.primary) for shard in shards if persistence.save and not persistence.aof)


def _require_empty(shards: Sequence[ShardState], transport: Transport) -> None:
    for seat, load in read_loads(transport, (shard.primary for shard in shards)).items():
        if (libraries := len(read_functions(transport, seat))) or load.keys:
            text = f"the cluster is not empty: {seat} has {load.keys:,} keys and {libraries} function libraries"
            hint = "restore into a new cluster; or replace the keys that the backup has: --data allow=overwrites-keys"
            raise PlanError("restore-not-empty", text, hint=hint)


def require_memory(
    session: Session,
    snapshots: Sequence[ShardSnapshot],
    shards: Sequence[ShardState],
    transport: Transport,
    *,
    adds: bool = False,
) -> None:
    """Raise ``hazard-not-allowed`` if the data may not fit. See `memory_hazards`."""
    hazards = lacking_memory(session, snapshots, shards, transport, here=available_memory(), adds=adds)
    if refusal := missing_consent(hazards, session.request.allow, "the restore"):
        raise refusal


def lacking_memory(
    session: Session,
    snapshots: Sequence[ShardSnapshot],
    shards: Sequence[ShardState],
    transport: Transport,
    *,
    here: int,
    adds: bool = False,
) -> tuple[Hazard, ...]:
    """Return the `memory_hazards` of the servers as they are now."""
    infos = {seat: read_info(transport, seat) for seat in members(shards)}
    loads = {seat: ServerLoad.of(info) for seat, info in infos.items()}
    free, pods = free_memory(session, loads), session.environment.spec.kubernetes
    rooms = {
        seat: Room(loads[seat].memory, number(info, "maxmemory"), seat.name if pods else seat.host, free.get(seat))
        for seat, info in infos.items()
    }
    return tuple(memory_hazards(snapshots, shards, rooms, here, adds=adds))


def restore(session: Session, source: SetReader, server: Path | None = None) -> RestorePlan:
    """Start or resume the restore of a set into a running cluster. For `server`, see `local_engine`.

    Raises:
        ShardwrightError: see `plan_restore` and `write_backup`.
    """
    with undisturbed(session) as context:
        plan = plan_restore(session, source.backup, context.transport)
        write_backup(session, context, source, plan, server)
    return plan


def preview(session: Session, source: SetReader) -> tuple[RestoreShard | LoadFunctions | SaveSnapshot, ...]:
    """Return the steps of `restore`, or of `restore_shard` if the request names a shard. For errors, see there."""
    session.find_servers()
    with session.context() as context:
        if not session.request.shard:
            return plan_restore(session, source.backup, context.transport).steps
        snapshot = source.shard(session.request.shard)
        shards = session.mode.settled_shards(context.transport)
        require_memory(session, [snapshot], shards, context.transport, adds=True)
    return (_step(snapshot),)


def omissions(source: SetReader, spec: ClusterSpec) -> Iterator[Finding]:
    """Yield a warning for each part of a set that a restore leaves out."""
    for text in source.skipped:
        yield Finding("not-restored", Severity.WARNING, spec.name, f"left out because it is damaged: {text}")
    if users := sorted({*source.backup.users} - {DEFAULT, *(user.name for user in spec.security.users)}):
        text = f"the backup has users that cluster.yml does not name: {', '.join(users)}"
        yield Finding("not-restored", Severity.WARNING, spec.name, text, "add them to users there, and deploy")


def write_backup(
    session: Session, context: RunContext, source: SetReader, plan: RestorePlan, server: Path | None
) -> None:
    """Carry out a plan, and prove the result. Until then, a key in the cluster notes that the restore has not ended.

    Raises:
        ShardwrightError: a key could not be written, or is missing at the end.
    """
    transport, keeper, replace = context.transport, note_keeper(plan.targets), CONSENT in context.allowed
    functions: dict[str, bytes] = {}
    before = primaries(plan.targets, transport)
    with local_engine(server) as program, _writers(session, plan.targets, transport, replace=replace) as writers:
        for snapshot in plan.backup.shards:
            with loaded(source, snapshot, program, writers, context) as reader:
                ask(transport, keeper, begin_restore(plan.backup.name))
                write_keys(snapshot, reader, writers, context)
                require_none(fault for writer in writers for fault in differing_samples(writer, reader))
                functions |= read_functions(reader, SEAT)
    for shard in plan.targets:
        ask(transport, shard.primary, *(load_function(code, replace=True) for code in functions.values()))
    alone = not replace and "serves-partial-data" not in context.allowed  # otherwise, there may be keys of clients
    require_none(missing_data(writers, functions, plan.backup.expiring, exact=alone, marked=True))
    with _saved(plan.saves, keeper, plan.backup, context):
        _require_unchanged(before, session, transport)
        ask(transport, keeper, END_RESTORE)


@contextmanager
def _saved(saves: Sequence[SaveSnapshot], keeper: Seat, backup: BackupSet, context: RunContext) -> Iterator[None]:
    """Save around a block that ends the restore. The keeper saves last, so that its snapshot has no marker."""
    save([step for step in saves if step.node != keeper], backup, context)
    yield
    save([step for step in saves if step.node == keeper], backup, context)


def primaries(shards: Sequence[ShardState], transport: Transport) -> dict[str, tuple[str, int]]:
    """Return values that change when a primary loses keys. Key counts can't show that, because keys also expire."""
    infos = {str(shard.primary): read_info(transport, shard.primary) for shard in shards}
    return {name: (info.get("run_id", ""), number(info, "evicted_keys")) for name, info in infos.items()}


def _require_unchanged(
    before: Mapping[str, tuple[str, int]], session: Session, transport: Transport, *, clients: bool = False
) -> None:
    """With `clients` that write meanwhile, a cache may evict keys as it always does."""
    after = primaries(session.mode.settled_shards(transport), transport)
    for name, (process, _) in sorted(before.items() - after.items()):
        if not clients or name not in after or after[name][0] != process:
            raise failed(f"{name} has restarted, been replaced, or evicted keys during the restore")
        session.warn(f"{name} has evicted keys during the restore")


def restore_shard(session: Session, source: SetReader, name: str, server: Path | None = None) -> RestoreShard:
    """Write the keys of a single shard that the cluster lacks. Existing keys are kept, so clients can keep working.

    A marker key lists the unfinished restores. For `server`, see `local_engine`.

    Raises:
        ShardwrightError: the set has no such shard, the cluster is not whole, or rejects or loses a key.
    """
    snapshot, option = source.shard(name), f" --shard {name}"
    with undisturbed(session) as context, local_engine(server) as program:
        transport = context.transport
        shards = session.mode.settled_shards(transport)
        keeper, begun = note_keeper(shards), unfinished_restore(shards, transport).split("; ")
        others = [note for note in begun if note and not note.endswith(option)]
        begin = begin_restore("; ".join((*others, source.backup.name + option)))
        require_memory(session, [snapshot], shards, transport, adds=True)
        owners = [shard for shard in shards if shard.slots & snapshot.slots]
        before = primaries(owners, transport)
        with (
            _writers(session, shards, transport, replace=CONSENT in context.allowed) as writers,
            loaded(source, snapshot, program, writers, context) as reader,
        ):
            ask(transport, keeper, begin)
            write_keys(snapshot, reader, writers, context)
            if differing := [text for writer in writers for text in differing_samples(writer, reader)]:
                session.warn(f"{differing[0]}; that is right only if a client has changed it")
        saves = snapshots_needed(session, [shard for shard in shards if shard in owners or shard.primary == keeper])
        with _saved(saves, keeper, source.backup, context):
            _require_unchanged(before, session, transport, clients=True)
            ask(transport, keeper, begin_restore("; ".join(others)) if others else END_RESTORE)
    return _step(snapshot)


def _step(snapshot: ShardSnapshot) -> RestoreShard:
    return RestoreShard(snapshot.shard, snapshot.counts.keys, snapshot.size)


@contextmanager
def _writers(
    session: Session, shards: Sequence[ShardState], transport: Transport, *, replace: bool
) -> Iterator[list[KeyWriter]]:
    with ExitStack() as streams:
        opened = (streams.enter_context(closing(CommandStream(partial(connect, session, s.primary)))) for s in shards)
        yield [
            StreamKeyWriter(shard, transport, stream=stream, replace=replace)
            for shard, stream in zip(shards, opened, strict=True)
        ]


@contextmanager
def loaded(
    source: SetReader, snapshot: ShardSnapshot, program: Path, writers: Sequence[KeyWriter], context: RunContext
) -> Iterator[Transport]:
    """Provide a throw-away server with a snapshot whose values the cluster can read, and report the step."""
    context.progress(ProgressEvent(Moment.STARTED, str(_step(snapshot))))
    with source.plain(snapshot.file) as file, loaded_snapshot(program, file) as reader:
        context.require_lock()
        _require_readable(reader, writers[0])
        yield reader
    context.progress(ProgressEvent(Moment.FINISHED, str(_step(snapshot))))


def _require_readable(reader: Transport, writer: KeyWriter) -> None:
    _, rows = next(read_keys(reader), (0, []))
    if not rows:
        return
    key = next(key for n in count() if slot_of(key := b"shardwright:trial:%d" % n) in writer.shard.slots)
    try:
        writer.ask([restore_key(key, b"1", min((value for _, _, value in rows), key=len))], 0)  # expired: not stored
    except ShardwrightError as error:
        if reason_of(error.message) is not RefusalReason.UNREADABLE_VALUE:
            raise
        text = f"the cluster can't read the values of the engine on this machine: {error.message}; nothing was written"
        hint = "install the cluster's engine on this machine, and name its redis-server or valkey-server: --server FILE"
        raise PlanError("restore-engine-older", text, hint=hint) from error


def write_keys(snapshot: ShardSnapshot, reader: Transport, writers: Sequence[KeyWriter], context: RunContext) -> None:
    """Run `restore_keys` with progress and the bandwidth limit, and compare its count with the manifest."""
    limit, step = BandwidthLimit(context.clock, context.bytes_per_second), _step(snapshot)
    progress = spaced(context.progress, context.clock.now)

    def sent(keys: int, size: int) -> None:
        progress(ProgressEvent(Moment.WAITING, str(step), "", keys, step.keys))
        limit.spend(size)

    found, wanted = restore_keys(reader, snapshot.slots, writers, sent), step.keys - snapshot.counts.expiring
    if found < wanted:
        raise failed(f"{snapshot.file} has {found:,} keys without a time to live, and its manifest says {wanted:,}")


def save(steps: Sequence[SaveSnapshot], backup: BackupSet, context: RunContext) -> None:
    """Save the data, so that a crash does not bring back a snapshot with half of it."""
    phase = Phase("save", (), Until.WHOLE, SECONDS * len(steps) + backup.size / SLOWEST)
    for seat, why in save_snapshots([step.node for step in steps], phase, context).items():
        raise failed(f"{seat} has the data, but did not save it: {why}")
