"""`Target`: the servers that get an import. It notices whatever may have lost a write that they had confirmed."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from shardwright.adapters.command_stream import CommandStream
from shardwright.backups.control.ask_servers import SECONDS
from shardwright.backups.control.primary_stream import REPLICA_SECONDS, PrimaryStream
from shardwright.backups.control.snapshot_server import SLOWEST
from shardwright.backups.control.snapshot_trial import read_target
from shardwright.backups.restore_hazards import Room
from shardwright.backups.restore_target import RestoreTarget
from shardwright.errors import ApplyError, ObservationError, PlanError, ShardwrightError
from shardwright.imports.mark import LIBRARY, READ_MARK, ImportMark, mark_in
from shardwright.members.replication.control.compare_keys import follows
from shardwright.members.replication.control.save_files import save_snapshots
from shardwright.members.replication.control.server_work import ServerWork
from shardwright.members.replication.failed_commands import failed_commands
from shardwright.members.run_context import RunContext
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import ALL_SLOTS, SLOT_COUNT, SlotSet, slot_of
from shardwright.model.wire import Command, Reply, ReplyError, Silence
from shardwright.ports import Transport
from shardwright.server.commands import PREPARE_BUILDS, TALLY, delete_library, load_function
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number, parse_info, printable
from shardwright.waiting import Wait

TARGET_CHANGED = "import-target-changed"
SETTLE_SECONDS = 120.0
IDLE_SECONDS = 0.5
"""A server may close a connection that was idle for longer."""
LOCK_SECONDS = 2.0
"""Time between two checks of the lock."""
PUT_BACK_SECONDS = 10.0
_AGAIN = f"run the same command again to continue. To see the servers: shardwright status {ENVIRONMENT}"


def failed(text: str) -> ApplyError:
    """Return the error for an import that fails partway."""
    return ApplyError("import-failed", text, hint=f"fix that, and {_AGAIN}")


def changed(text: str) -> ApplyError:
    """Return the error for servers that may have lost keys. After it, call `Target.settle`, and copy all keys again."""
    return ApplyError(TARGET_CHANGED, text, hint=_AGAIN)


def put_marks_back(marks: Mapping[Seat, ImportMark], transport: Transport) -> None:
    """Set these marks on the primaries that answer, for a run that is failing."""
    marking = {seat: (load_function(mark.code, replace=True), TALLY) for seat, mark in marks.items()}
    transport.ask(marking, timeout=PUT_BACK_SECONDS)


class Target:
    """The shards of a deployment. Its methods raise `TARGET_CHANGED` or ``import-failed``.

    Args:
        context: of the run.
        find_shards: returns the shards, or raises if they are not settled.
        connect: opens a stream to a server, and logs in.
        read_rooms: returns the memory of servers.
        saves: whether the servers keep their data only in snapshots.
        sync: returns when the append-only files of these servers are on disk.

    Attributes:
        shards: as they were when the servers last settled.
        servers: what each of their primaries and replicas can take.

    Raises:
        ShardwrightError: the servers are not settled now.
    """

    def __init__(
        self,
        context: RunContext,
        find_shards: Callable[[], tuple[ShardState, ...]],
        connect: Callable[[Seat], socket.socket],
        read_rooms: Callable[[Sequence[Seat]], Mapping[Seat, Room]],
        *,
        saves: bool,
        sync: Callable[[Sequence[Seat]], object],
    ) -> None:
        self.context = context
        self._find_shards, self._connect, self._read_rooms, self._saves = find_shards, connect, read_rooms, saves
        self._sync = sync
        self._streams: dict[int, PrimaryStream] = {}
        self._used: dict[int, float] = {}
        self._lock_checked = -LOCK_SECONDS
        self._look()

    def _look(self) -> None:
        self.close()
        self.shards = self._find_shards()
        seats = [seat for shard in self.shards for seat in (shard.primary, *shard.replicas)]
        self.servers: dict[Seat, RestoreTarget] = {seat: read_target(self.context.transport, seat) for seat in seats}
        self._infos = self._read_infos(seats)
        self._owners: dict[SlotSet, list[int]] = {}

    def settle(self) -> None:
        """Wait until the servers agree about their roles, and go on with these."""

        def look() -> ShardwrightError | None:
            try:
                self._look()
            except (PlanError, ObservationError, ApplyError) as error:
                return error
            return None

        wait = Wait(self.context.clock, SETTLE_SECONDS, pause=0.5)
        wait.until(look, lambda error: failed(f"after {SETTLE_SECONDS:.0f} s, {error.message}"))

    def close(self) -> None:
        """Close the streams."""
        for stream in self._streams.values():
            stream.close()
        self._streams.clear()

    @property
    def primaries(self) -> list[Seat]:
        """The primary of each shard."""
        return [shard.primary for shard in self.shards]

    def owners(self, slots: SlotSet = ALL_SLOTS) -> list[int]:
        """Return for each slot the index of its shard; -1 if it is not in `slots`."""
        if slots not in self._owners:
            owners = self._owners[slots] = [-1] * SLOT_COUNT
            for index, shard in enumerate(self.shards):
                for span in (shard.slots & slots).ranges():
                    owners[span.first : span.last + 1] = [index] * len(span)
        return self._owners[slots]

    def shares(self, keys: Iterable[bytes], slots: SlotSet = ALL_SLOTS) -> dict[Seat, list[bytes]]:
        """Return the keys of `slots`, by the primary that owns them."""
        owners = self.owners(slots)
        shares: list[list[bytes]] = [[] for _ in range(len(self.shards) + 1)]
        for key in keys:
            shares[owners[slot_of(key)]].append(key)
        return {seat: share for seat, share in zip(self.primaries, shares, strict=False) if share}

    def rooms(self) -> Mapping[Seat, Room]:
        """Return the memory of all servers."""
        return self._read_rooms([*self.servers])

    def loads(self) -> dict[Seat, ServerLoad]:
        """Return what each primary holds now."""
        return {seat: ServerLoad.of(info) for seat, info in self._read_infos(self.primaries).items()}

    def send(self, requests: Mapping[Seat, Sequence[Command]], database: int = 0) -> dict[Seat, Sequence[Reply]]:
        """Send commands to several servers at once. The replies may be errors. The database must exist."""
        before, after = ((("SELECT", database),), (("SELECT", 0),)) if database else ((), ())
        batches = {seat: (*before, *commands, *after) for seat, commands in requests.items()}
        replies = {}
        for seat, answer in self.context.transport.ask(batches, timeout=SECONDS).items():
            if isinstance(answer, Silence):
                raise changed(f"{seat} does not answer: {answer.detail}")
            if database and isinstance(answer[0], ReplyError):
                raise failed(f"{seat} has no database {database}, and keys belong there: {answer[0].message}")
            replies[seat] = answer[1:-1] if database else answer
        return replies

    def send_to_one(self, commands: Sequence[Command]) -> Sequence[Reply]:
        """Like `send`, for questions that each primary answers alike."""
        seat = self.primaries[0]
        return self.send({seat: commands})[seat]

    def try_write(self, requests: Mapping[Seat, Sequence[Command]], database: int = 0) -> dict[Seat, Sequence[Reply]]:
        """Like `send`, for commands that write. Each gets its tally: see `other_writers`. Scripts send their own."""
        tallied = {seat: [each for write in writes for each in (write, TALLY)] for seat, writes in requests.items()}
        return {seat: replies[::2] for seat, replies in self.send(tallied, database).items()}

    def write(self, requests: Mapping[Seat, Sequence[Command]], database: int = 0) -> None:
        """Like `try_write`, but each error is raised."""
        self._accepted(requests, self.try_write(requests, database))

    def ask(self, requests: Mapping[Seat, Sequence[Command]], database: int = 0) -> dict[Seat, Sequence[Reply]]:
        """Like `send`, but each error is raised."""
        return self._accepted(requests, self.send(requests, database))

    def _accepted(
        self, requests: Mapping[Seat, Sequence[Command]], answers: dict[Seat, Sequence[Reply]]
    ) -> dict[Seat, Sequence[Reply]]:
        for seat, replies in answers.items():
            for command, reply in zip(requests[seat], replies, strict=True):
                if isinstance(reply, ReplyError):
                    raise self.refusal(f"{seat} refuses {command[0]!s}: {reply.message}")
        return answers

    def refusal(self, text: str) -> ApplyError:
        """Return the error for a command that a server refused. Raises another if the servers have changed."""
        self.require_steady()
        return failed(text)

    def stream(self, index: int) -> PrimaryStream:
        """Return the stream to the primary of a shard, ready for `build_key`. No replies may be due."""
        now, shard, stream = self.context.clock.now(), self.shards[index], self._streams.get(index)
        self.require_lock()
        if stream is None:
            self.ask({shard.primary: [PREPARE_BUILDS]})
            commands = CommandStream(partial(self._connect, shard.primary))
            stream = self._streams[index] = PrimaryStream(shard, commands, changed)
        elif now - self._used[index] > IDLE_SECONDS:
            try:
                stream.ask(("PING",))
            except ApplyError:
                stream.close()
                self.require_steady()
        self._used[index] = now
        return stream

    def require_lock(self) -> None:
        """Raise ``lock-lost`` if the run has lost its lock. Cheap enough for each batch."""
        now = self.context.clock.now()
        if now - self._lock_checked >= LOCK_SECONDS:
            self.context.require_lock()
            self._lock_checked = now

    def require_steady(self) -> None:
        """Raise if a primary has restarted, was replaced, has other slots, or evicted keys, since the servers settled."""
        try:
            shards = self._find_shards()
        except (PlanError, ObservationError) as error:
            raise changed(error.message) from error
        if [shard.ownership for shard in shards] != [shard.ownership for shard in self.shards]:
            raise changed("a primary was replaced during the import, or slots have moved")
        following = [seat for shard in shards for seat in (shard.primary, *shard.replicas) if seat in self._infos]
        for seat, info in self._read_infos(following, "default", "commandstats").items():
            before = self._infos[seat]
            if seat in self.primaries and info.get("run_id") != before.get("run_id"):
                raise changed(f"{seat} has restarted during the import")
            if number(info, "evicted_keys") > number(before, "evicted_keys"):
                raise failed(f"{seat} has evicted keys during the import: its maxmemory is too small")
            has_new_errors = number(info, "unexpected_error_replies") > number(before, "unexpected_error_replies")
            if has_new_errors and failed_commands(info):
                raise failed(f"{seat} could not apply a write of its primary; its log names the command")

    def await_replicas(self) -> None:
        """Wait until all replicas have applied what their primaries have done so far."""
        behind = {seat: shard.primary for shard in self.shards for seat in shard.replicas}
        primaries = self._read_infos({*behind.values()}, "replication")

        def look() -> list[Seat]:
            for seat, info in self._read_infos(behind, "replication").items():
                primary = primaries[behind[seat]]
                lag = number(primary, "master_repl_offset") - number(info, "slave_repl_offset")
                if lag <= 0 and follows(info, primary):
                    del behind[seat]
            return [*behind]

        def too_slow(replicas: list[Seat]) -> ApplyError:
            return changed(f"{replicas[0]} has not caught up with {behind[replicas[0]]} within {REPLICA_SECONDS} s")

        work = ServerWork(self.context.transport, (*primaries, *behind))
        Wait(self.context.clock, REPLICA_SECONDS, 0.005, work=work).until(look, too_slow)

    def make_durable(self) -> None:
        """Wait for the replicas and the disks."""
        self.await_replicas()
        self._sync(self.primaries)
        self.save()

    def save(self) -> None:
        """Have the primaries save a snapshot, if that is their only file."""
        if self._saves:
            memory = sum(load.memory for load in self.loads().values())
            phase = Phase("save", (), Until.WHOLE, SECONDS * len(self.shards) + memory / SLOWEST)
            for seat, why in save_snapshots(self.primaries, phase, self.context).items():
                raise failed(f"{seat} has the data, but did not save it: {why}")

    def read_mark(self) -> ImportMark | None:
        """Return the mark, if any primary has one."""
        return next(iter(self._marks().values()), None)

    def unmarked(self) -> list[Seat]:
        """Return the primaries that have no mark."""
        marks = self._marks()
        return [seat for seat in self.primaries if seat not in marks]

    def mark(self, mark: ImportMark) -> None:
        """Note on all servers that this import has not ended."""
        self.context.require_lock()
        self.write(dict.fromkeys(self.primaries, (load_function(mark.code, replace=True),)))
        self.await_replicas()

    def finish(self) -> None:
        """Remove the mark, and `make_durable`. A snapshot must not have the mark, so it is set again if saving fails."""
        self.await_replicas()
        self.require_steady()
        marks = self._marks()
        self.context.require_lock()
        self.write(dict.fromkeys(marks, (delete_library(LIBRARY),)))
        try:
            self.make_durable()
        except ApplyError, KeyboardInterrupt:
            put_marks_back(marks, self.context.transport)
            raise

    def _marks(self) -> dict[Seat, ImportMark]:
        answers = self.ask(dict.fromkeys(self.primaries, (READ_MARK,)))
        return {seat: mark for seat, (reply,) in answers.items() if (mark := mark_in(reply))}

    def _read_infos(self, seats: Iterable[Seat], *sections: str) -> dict[Seat, dict[str, str]]:
        infos = {}
        for seat, (reply,) in self.send(dict.fromkeys(seats, (("INFO", *sections),))).items():
            if isinstance(reply, ReplyError):
                raise changed(f"{seat} refuses INFO: {printable(reply.message)}")
            infos[seat] = parse_info(reply)
        return infos
