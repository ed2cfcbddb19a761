"""What all restores need that copy keys: room on the servers, throw-away servers, writers, and saving.

Each snapshot is loaded into a temporary server on this machine. From there, its keys are copied to the primaries that
own their slots. So no server is stopped, no host needs extra servers, and the mode and the number of shards may differ.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import count
from pathlib import Path

from shardwright.adapters.command_stream import CommandStream
from shardwright.app.backup.data_access import connect, free_memory, members
from shardwright.app.backup.local_engine import local_modules
from shardwright.app.restore.preflight import require_consent
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import SECONDS, CommandUnanswered, ask, ask_info
from shardwright.backups.control.primary_stream import PrimaryStream
from shardwright.backups.control.restore_keys import KeyCopy, KeyWriter, RestoreFailed, StreamKeyWriter, failed
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_keys import ALL_KEYS, read_batches
from shardwright.backups.control.snapshot_server import SLOWEST, SnapshotReader, available_memory, loaded_snapshot
from shardwright.backups.control.snapshot_trial import engine_older
from shardwright.backups.restore_hazards import Room, memory_hazards
from shardwright.members.replication.control.bandwidth import BandwidthLimit
from shardwright.members.replication.control.save_files import save_snapshots
from shardwright.members.run_context import RunContext
from shardwright.model.backup import BackupSet, RestoredKeys, RestoreShard, SaveSnapshot, ShardSnapshot
from shardwright.model.plan import Phase, Until
from shardwright.model.progress import Moment, ProgressEvent, reporting, spaced
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import slot_of
from shardwright.ports import Transport
from shardwright.server.commands import load_function, restore_key
from shardwright.server.error_replies import RefusalReason, reason_of
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number


def snapshots_needed(session: Session, shards: Sequence[ShardState]) -> tuple[SaveSnapshot, ...]:
    """Return the steps that save restored data, if the servers have snapshots, but no append-only file."""
    persistence = session.environment.spec.persistence
    return tuple(SaveSnapshot(shard.primary) for shard in shards if persistence.save and not persistence.aof)


def require_memory(
    session: Session,
    snapshots: Sequence[ShardSnapshot],
    shards: Sequence[ShardState],
    transport: Transport,
    *,
    adds: bool = False,
) -> None:
    """Raise ``hazard-not-allowed`` if the data may not fit. See `memory_hazards`."""
    require_room(session, snapshots, shards, read_rooms(session, members(shards), transport), adds=adds)


def require_room(
    session: Session,
    snapshots: Sequence[ShardSnapshot],
    shards: Sequence[ShardState],
    rooms: Mapping[Seat, Room],
    *,
    adds: bool = False,
) -> None:
    """Like `require_memory`, for servers whose memory is known."""
    settings = session.environment.servers.settings
    require_consent(session, memory_hazards(snapshots, shards, rooms, available_memory(), settings, adds=adds))


def read_rooms(session: Session, seats: Sequence[Seat], transport: Transport) -> dict[Seat, Room]:
    """Return the memory of the servers as they are now."""
    infos = {seat: ask_info(transport, seat) for seat in seats}
    loads = {seat: ServerLoad.of(info) for seat, info in infos.items()}
    free, own = free_memory(session, loads), session.environment.spec.own_memory
    return {
        seat: Room(loads[seat].memory, number(info, "maxmemory"), seat.name if own else seat.host, free.get(seat))
        for seat, info in infos.items()
    }


def load_functions(shards: Sequence[ShardState], functions: Mapping[str, bytes], transport: Transport) -> None:
    """Load these libraries on each primary. For errors, see `ask`."""
    for shard in shards:
        ask(transport, shard.primary, *(load_function(code, replace=True) for code in functions.values()))


def step_of(snapshot: ShardSnapshot) -> RestoreShard:
    """Return the step that writes the keys of a snapshot."""
    return RestoreShard(snapshot.shard, snapshot.counts.keys, snapshot.size)


@contextmanager
def key_writers(
    session: Session, shards: Sequence[ShardState], transport: Transport, *, replace: bool
) -> Iterator[list[KeyWriter]]:
    """Provide a writer for each shard, with a connection of its own."""
    with ExitStack() as streams:
        opened = (streams.enter_context(closing(CommandStream(partial(connect, session, s.primary)))) for s in shards)
        yield [
            StreamKeyWriter(shard, transport, stream=PrimaryStream(shard, stream, failed), replace=replace)
            for shard, stream in zip(shards, opened, strict=True)
        ]


@contextmanager
def loaded(
    session: Session, source: SetReader, snapshot: ShardSnapshot, program: Path, context: RunContext
) -> Iterator[SnapshotReader]:
    """Provide a throw-away server with a snapshot, and report the step."""
    modules = local_modules(session.environment.spec, program)
    with (
        reporting(context.progress, str(step_of(snapshot))),
        source.plain(snapshot.file) as file,
        loaded_snapshot(program, file, modules) as reader,
    ):
        context.require_lock()
        yield reader


def require_readable(reader: SnapshotReader, writer: KeyWriter, pattern: bytes = ALL_KEYS) -> None:
    """Raise ``restore-engine-older`` if the primary can't read the values of the throw-away server."""
    with closing(read_batches(reader, pattern)) as batches:
        batch = next(batches, None)
        if batch is None:
            return
        key = next(key for n in count() if slot_of(key := b"shardwright:trial:%d" % n) in writer.shard.slots)
        long_ago = b"1"  # the server reads the value, but does not store it
        try:
            if batch.large is not None:
                writer.write_large(0, key, long_ago, batch.large)
                writer.finish()
            else:
                writer.ask([restore_key(key, long_ago, min((value for _, _, value in batch.rows), key=len))], 0)
        except (CommandUnanswered, RestoreFailed) as error:
            if reason_of(error.reply) is not RefusalReason.UNREADABLE_VALUE:
                raise
            raise engine_older(error.message) from error


def write_keys(
    snapshot: ShardSnapshot, reader: SnapshotReader, writers: Sequence[KeyWriter], context: RunContext
) -> RestoredKeys:
    """Copy all keys of a snapshot. For errors, see `KeyCopy`."""
    copy = key_copy(snapshot, context)
    copy.write(read_batches(reader), writers)
    return copy.result()


def key_copy(snapshot: ShardSnapshot, context: RunContext) -> KeyCopy:
    """Return a `KeyCopy` that reports its progress, and keeps to the bandwidth limit."""
    limit, step = BandwidthLimit(context.clock, context.bytes_per_second), step_of(snapshot)
    progress = spaced(context.progress, context.clock.now)

    def sent(keys: int, size: int) -> None:
        progress(ProgressEvent(Moment.WAITING, str(step), "", keys, step.keys))
        limit.spend(size)

    return KeyCopy(snapshot, sent)


def save(steps: Sequence[SaveSnapshot], backup: BackupSet, context: RunContext) -> None:
    """Save the data, so that a crash does not bring back a snapshot with half of it."""
    phase = Phase("save", (), Until.WHOLE, SECONDS * len(steps) + backup.size / SLOWEST)
    for seat, why in save_snapshots([step.node for step in steps], phase, context).items():
        raise failed(f"{seat} has the data, but did not save it: {why}")
