"""`ShardCopier`: copies the snapshot of one shard into a set, and lets the engine check and count it.

The check begins only after the last byte. It could read along, but a slow machine would then prolong the server's fork.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from shardwright.adapters import run_metadata
from shardwright.adapters.snapshot_stream import SnapshotRefused, SnapshotStream
from shardwright.adapters.stoppable_clock import Stopped
from shardwright.backups.control.ask_servers import ask_info, read_functions, read_loads
from shardwright.backups.control.backup_directory import create_file, writing
from shardwright.backups.control.fork_turns import PAUSE, TURN_SECONDS, ForkTurns
from shardwright.backups.control.newer_snapshot import Engine, ReceivedSnapshot
from shardwright.backups.control.quota import Quota
from shardwright.backups.control.set_writer import SetWriter
from shardwright.backups.control.snapshot_check import checking
from shardwright.backups.control.snapshot_request import may_save_snapshot, request_snapshot
from shardwright.backups.control.snapshot_server import UnloadableSnapshot
from shardwright.backups.control.snapshot_trial import read_engine
from shardwright.errors import ApplyError, ShardwrightError
from shardwright.members.replication.control.bandwidth import BandwidthLimit
from shardwright.members.run_context import RunContext
from shardwright.model.backup import CopyShard, ShardSnapshot, SnapshotCheck, SnapshotCounts
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import Moment, PhaseProgress, ProgressEvent, reporting, spaced
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import count, size
from shardwright.server.load import ServerLoad
from shardwright.server.replies import number
from shardwright.waiting import Wait

NOT_SENT = "snapshot-not-sent"
BREAK_SECONDS, WATCH_SECONDS = 0.05, 2.0
"""How often a copy lets other threads run, and how often it looks at its fork."""


@dataclass(frozen=True, slots=True)
class ShardCopier:
    """Copies shards, each in a thread of its own.

    Attributes:
        context: connections and options of the run. Its transport must allow for threads; its clock may stop them.
        connect: opens a stream to a server, and logs in.
        writer: the set.
        engine: returns the server's binary on this machine, and its product and version if it tells them.
        turns: says when a server may fork.
        bandwidth: the limit for all shards together.
        plain_space: bytes for the snapshots that wait for their encryption.
        checks: how many snapshots may be checked at the same time.
    """

    context: RunContext
    connect: Callable[[Seat], socket.socket]
    writer: SetWriter
    engine: Callable[[], tuple[Path, Engine | None]]
    turns: ForkTurns
    bandwidth: BandwidthLimit
    plain_space: Quota
    checks: Quota

    def copy(self, step: CopyShard, shard: ShardState) -> ShardSnapshot:
        """Copy and check one shard.

        Raises:
            ShardwrightError: ``snapshot-not-sent``, ``command-unanswered``, ``snapshot-refused``, or
                ``backup-not-written``.
            Stopped: by the clock.
        """
        context, phase, name = self.context, f"copy {step.shard} from {step.node}", f"{step.shard}.rdb"
        with self.plain_space.using(step.memory), ExitStack() as turn:
            turn.enter_context(self.turns.turn(step.node, phase, partial(_not_sent, step)))
            with self._reporting(phase) as progress, self.writer.adding(name) as plain:
                made = run_metadata.started(run_metadata.now())
                self._await_writes(step, shard.primary, phase)
                sender, before = read_engine(context.transport, step.node), self._load(step)
                self._receive(step, plain, phase)
                turn.close()
                program, engine = self.engine()
                snapshot = ReceivedSnapshot(plain, sender)
                refusal = ""
                if engine is None or snapshot.is_readable_by(engine):
                    with self.checks.using(), checking(program, plain, context.clock) as result:
                        sha256 = self.writer.store(name, plain, context.clock)
                        try:
                            contents = result()
                        except UnloadableSnapshot as error:
                            # If it is what its server wrote, another release may read it.
                            if snapshot.check_without_engine(context.clock) is not SnapshotCheck.CHECKSUM:
                                raise
                            counts, per_slot = self._estimate(step, before), ""
                            checked, refusal = SnapshotCheck.REFUSED, error.reason
                        else:
                            counts, per_slot = contents.counts, contents.slot_counts(shard.slots)
                            checked = SnapshotCheck.ENGINE
                else:
                    counts, per_slot = self._estimate(step, before), ""
                    with self.checks.using():
                        checked = self._check_unreadable(step, snapshot)
                        sha256 = self.writer.store(name, plain, context.clock)
                file = self.writer.path(name)
                length = file.stat().st_size
                progress.result = f"{count(counts.keys, 'key')}, {size(length)}"
        described = (step.shard, shard.slots, str(step.node), file.name, length, sha256, counts)
        return ShardSnapshot(*described, made, shard.epoch, step.memory, step.databases, per_slot, checked, refusal)

    @contextmanager
    def _reporting(self, phase: str) -> Iterator[PhaseProgress]:
        """Say why a copy has failed. The run may repeat it, or end with the error of another shard."""
        with reporting(self.context.progress, phase) as progress:
            try:
                yield progress
            except ShardwrightError as error:
                progress.result = error.message
                raise
            except Stopped:
                progress.result = "stopped with the other shards"
                raise

    def _await_writes(self, step: CopyShard, primary: Seat, phase: str) -> None:
        """Wait until the server has all earlier writes."""
        context = self.context
        offset = number(ask_info(context.transport, primary), "master_repl_offset")

        def obstacle() -> str:
            info = ask_info(context.transport, step.node)
            if info.get("master_link_status") == "down":
                raise _not_sent(step, "it has lost its primary")
            lag = offset - number(info, "master_repl_offset")
            return f"it is {size(lag)} behind {primary}" if lag > 0 else ""

        wait = Wait(
            context.clock, TURN_SECONDS, PAUSE, progress=spaced(context.progress, context.clock.now), phase=phase
        )
        wait.until(obstacle, lambda why: _not_sent(step, f"after {TURN_SECONDS:.0f} s, {why}"))

    def _receive(self, step: CopyShard, file: Path, phase: str) -> None:
        clock, transport, limit = self.context.clock, self.context.transport, self.bandwidth
        progress = spaced(self.context.progress, clock.now, WATCH_SECONDS * self.turns.most)
        # A slow reader keeps the fork alive, and writes make it grow. A fork that saves to disk waits for nobody.
        from_disk = limit.limited and may_save_snapshot(transport, step.node)
        last_break = last_look = clock.now()
        with writing(file), create_file(file) as sink:

            def take(data: bytes) -> None:
                nonlocal last_break, last_look
                limit.begin()
                with writing(file):
                    sink.write(data)
                limit.spend(len(data))
                if (now := clock.now()) - last_break >= BREAK_SECONDS:
                    last_break = now
                    clock.sleep(0)  # see `StoppableClock`
                    progress(ProgressEvent(Moment.WAITING, phase, size(sink.tell())))
                if now - last_look >= WATCH_SECONDS and not from_disk:
                    last_look = now
                    if why := self.turns.overgrowth(step.node):
                        raise _not_sent(step, why)

            try:
                with closing(self.connect(step.node)) as stream:
                    clock.sleep(0)  # no fork for a run that was stopped
                    request_snapshot(SnapshotStream(stream, take), step.node, transport, from_disk=from_disk)
            except (OSError, SnapshotRefused) as error:
                raise _not_sent(step, str(error)) from error

    def _check_unreadable(self, step: CopyShard, snapshot: ReceivedSnapshot) -> SnapshotCheck:
        """Check a snapshot that the engine on this machine can't read, and return how."""
        checked = snapshot.check_without_engine(self.context.clock)
        if checked is None:
            raise _not_sent(step, "what it sent lacks the right header or checksum")
        return checked

    def _load(self, step: CopyShard) -> ServerLoad:
        return read_loads(self.context.transport, [step.node])[step.node]

    def _estimate(self, step: CopyShard, before: ServerLoad) -> SnapshotCounts:
        """Take the lower count of before and after: a snapshot that was made after a flush must not look full."""
        load = min(before, self._load(step), key=lambda load: load.keys)
        return SnapshotCounts(load.keys, load.expiring, len(read_functions(self.context.transport, step.node)))


def _not_sent(step: CopyShard, why: str) -> ApplyError:
    hint = f"see its log, fix the cause, and back up again. To see whether it runs: shardwright status {ENVIRONMENT}"
    return ApplyError(NOT_SENT, f"{step.node} did not send its snapshot of {step.shard}: {why}", hint=hint)
