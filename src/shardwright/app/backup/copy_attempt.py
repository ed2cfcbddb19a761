"""Copies the snapshots of shards into a set, all at the same time as far as hosts and this machine have room for it.

A copy that a second try may mend leaves the others alone. Any other error stops them all, and so does a signal.
"""

from __future__ import annotations

import math
import os
import shutil
import tempfile
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from shardwright.adapters.shared_transport import SharedTransport
from shardwright.adapters.stoppable_clock import StoppableClock, Stopped
from shardwright.app.backup.data_access import connect
from shardwright.app.backup.local_engine import LocalEngine
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import UNANSWERED
from shardwright.backups.control.backup_directory import NOT_WRITTEN, writing
from shardwright.backups.control.copy_shard import NOT_SENT, ShardCopier
from shardwright.backups.control.fork_turns import MOST_AT_ONCE, ForkTurns
from shardwright.backups.control.quota import Quota
from shardwright.backups.control.set_writer import SetWriter
from shardwright.backups.control.snapshot_server import available_memory
from shardwright.errors import ShardwrightError
from shardwright.members.replication.control.bandwidth import BandwidthLimit
from shardwright.members.run_context import RunContext
from shardwright.model.backup import CopyShard, ShardSnapshot
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.parallel import run_parallel
from shardwright.ports import Clock
from shardwright.server.fork_memory import Fork
from shardwright.waiting import Wait

CHECK_MEMORY = 1 << 30
"""Free bytes for each check that runs beside another one. A check holds one value, which may be that large."""
STOP_SECONDS, PAUSE = 5.0, 0.02
"""After a signal, the run waits so long for its copies to end. One whose server is silent needs up to a minute."""


@dataclass
class CopyAttempt:
    """One try to copy some shards.

    Attributes:
        session, context: the run.
        writer: the set.
        engine: checks the snapshots.
        copied: is called with each shard that is complete.
        last_try: whether a snapshot that was not sent ends the run.
        failed: whether a snapshot was not sent.
    """

    session: Session
    context: RunContext
    writer: SetWriter
    engine: LocalEngine
    copied: Callable[[CopyShard, ShardSnapshot], None]
    last_try: bool
    failed: bool = False
    _clock: StoppableClock = field(default_factory=StoppableClock)
    _errors: list[Exception] = field(default_factory=list)
    _running: set[threading.Thread] = field(default_factory=set)

    def copy(self, shards: Sequence[tuple[CopyShard, ShardState]], forks: Mapping[Seat, Fork], *, alone: bool) -> None:
        """Copy shards. With `alone`, only one server at a time makes a snapshot.

        Raises:
            ShardwrightError: the first error; see `ShardCopier.copy` and `local_engine`.
        """
        clock = self._clock
        context = replace(self.context, transport=SharedTransport(self.context.transport), clock=clock)
        copier = ShardCopier(
            context,
            partial(connect, self.session),
            self.writer,
            self.engine.get,
            ForkTurns(forks, context, 1 if alone else min(MOST_AT_ONCE, len(shards))),
            BandwidthLimit(clock, context.bytes_per_second),
            _plain_space(self.writer, sum(step.memory for step, _ in shards), clock),
            Quota(min(os.cpu_count() or 1, available_memory() // CHECK_MEMORY), clock),
        )
        jobs: list[Callable[[], object]] = [partial(self._copy, copier, step, shard) for step, shard in shards]
        try:
            run_parallel(self._run, [*jobs, self.engine.get])  # the engine is unpacked while the servers begin
        finally:
            clock.stop()
            Wait(self.context.clock, STOP_SECONDS, PAUSE).still_missing(lambda: len(self._running))
        if self._errors:
            raise self._errors[0]

    def _copy(self, copier: ShardCopier, step: CopyShard, shard: ShardState) -> None:
        try:
            self.copied(step, copier.copy(step, shard))
        except ShardwrightError as error:
            if (
                error.code == NOT_WRITTEN
            ):  # its file is deleted, so running copies may still fit, and `--resume` keeps them
                self._errors.append(error)
                copier.turns.close()
            elif error.code in (NOT_SENT, UNANSWERED) and not self.last_try:
                self.failed = True
            else:
                raise

    def _run(self, job: Callable[[], object]) -> None:
        self._running.add(threading.current_thread())
        try:
            job()
        except Stopped:
            pass
        except Exception as error:  # the calling thread raises it again
            self._errors.append(error)
            self._clock.stop()
        finally:
            self._running.discard(threading.current_thread())


def _plain_space(writer: SetWriter, total: int, clock: Clock) -> Quota:
    """The room for snapshots before their encryption: half of what `TMPDIR` has free beside a set of `total` bytes."""
    if writer.recipients is None:
        return Quota(math.inf, clock)
    directory = tempfile.gettempdir()
    with writing(writer.folder):
        free = shutil.disk_usage(directory).free
        if os.stat(directory).st_dev == writer.folder.stat().st_dev:
            free -= total
    return Quota(free // 2, clock)
