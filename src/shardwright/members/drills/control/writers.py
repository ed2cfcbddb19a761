"""The writers of a drill: they write while something is broken on purpose, and check afterwards that no write is lost.

Their keys have a reserved prefix and a TTL, and are deleted at the end.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from shardwright.members.drills.control.write_accounting import Writer
from shardwright.members.drills.findings import LEAST_WRITES
from shardwright.members.replication.control.save_files import WaitContext
from shardwright.model.drill import DrillTarget, ShardWrites
from shardwright.model.progress import reporting
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, ReplyError, Silence
from shardwright.ports import Clock, Fault, Load, RequireLock, Transport
from shardwright.waiting import Wait

PREFIX = "shardwright:drill:"
TTL = 3600
"""TTL of the keys in seconds. It is longer than any drill."""
CALL_SECONDS = 0.25
"""Timeout of one call of a writer. While it waits for a silent primary, it does not notice a new one."""
CALL_TRIPS = 8
"""Round trips that a call gets on top: it may have to open a tunnel, start TLS and log in."""
STEP_TRIPS = 2
"""Round trips of one write and one read."""
WARM_UP = 2.0
"""Seconds of undisturbed writes, before the fault and at the end."""
STEADY = 2.0
"""All shards must accept writes for this many seconds to count as recovered."""
FLOWING = 0.5
"""A shard accepts writes if its last acknowledged write is at most this many seconds ago."""
BATCH = 500
"""Keys per pipeline when the keys are read back and deleted."""
TIMEOUT = 20.0


class DrillContext(WaitContext, Protocol):
    """What a drill needs from a run."""

    @property
    def require_lock(self) -> RequireLock:
        """Fails if the run has lost its lock."""


@dataclass(frozen=True, slots=True)
class Recovery:
    """How the deployment got through a fault.

    Attributes:
        struck: when the fault began, by the run's clock.
        served_after: seconds from there until all shards accepted writes again; None if they did not during the fault.
        whole_after: seconds from the end of the fault until everything was healthy; None if it was not in time.
        lacking: what was still wrong then.
    """

    struck: float
    served_after: float | None
    whole_after: float | None
    lacking: str


def call_seconds(round_trip: float) -> float:
    """The timeout of one call of a writer at this `distance`."""
    return CALL_SECONDS + CALL_TRIPS * round_trip


def break_and_repair(
    target: DrillTarget,
    fault: Fault,
    writers: Mapping[str, Writer],
    load: Load,
    context: DrillContext,
    limit: float,
    await_whole: Callable[[], str],
    round_trip: float,
) -> Recovery:
    """Cause a fault while clients write, and repair it, even after an error.

    Args:
        target: what is broken, for the progress.
        fault: causes and repairs the fault.
        writers: by shard. They have stopped when this returns.
        load: runs the writers.
        context: clock, progress and lock.
        limit: longest time in seconds that the fault lasts.
        await_whole: waits until everything is healthy, and returns what is still wrong after its own limit.
        round_trip: the `distance` of the servers.
    """
    clock = context.clock
    hold = WARM_UP + (CALL_TRIPS + STEP_TRIPS * LEAST_WRITES / 2) * round_trip  # both holds together have enough writes
    load.start([write_and_read(writer, clock) for writer in writers.values()])
    try:
        clock.sleep(hold)  # a fixed hold, to have writes from before the fault
        context.require_lock()
        with reporting(context.progress, "drill", f"lose {target}") as progress:
            struck = clock.now()
            try:
                fault.strike()
                served = await_served(writers, context, struck, limit, round_trip)
            finally:
                fault.lift()
            lifted = clock.now()
            lacking = await_whole()
            whole = None if lacking else clock.now() - lifted
            clock.sleep(hold)  # a fixed hold, to have writes from after the repair
            progress.result = f"{target} is back"
            progress.failed = bool(lacking)
    finally:
        load.stop()
    return Recovery(struck, served, whole, lacking)


def write_and_read(writer: Writer, clock: Clock) -> Callable[[], None]:
    """A function that does one write and one read, for repeated calls."""

    def step() -> None:
        writer.write(clock.now())
        writer.read(clock.now())

    return step


def await_served(
    writers: Mapping[str, Writer], context: WaitContext, struck: float, limit: float, round_trip: float
) -> float | None:
    """Wait until all shards have accepted writes for `STEADY` seconds.

    Returns:
        The seconds from the fault until the last shard accepted writes again; None if that took longer than `limit`.
    """
    clock, since = context.clock, struck
    began, slack = clock.now(), 2 * STEP_TRIPS * round_trip
    wait = Wait(clock, struck + limit - clock.now(), 0.05, progress=context.progress, phase="drill", routine=False)
    for _ in wait:
        now = clock.now()
        stuck = [name for name, writer in writers.items() if writer.last is None or now - writer.last > FLOWING + slack]
        if stuck:
            since = now
            detail = f"{stuck[0]} to accept writes again: {now - struck:.0f} of {limit:.0f} s"
            wait.tell(detail, len(writers) - len(stuck), len(writers))
        elif now - max(since, began) > STEADY + slack:  # a fault that took long to cause may only just have begun
            return max(0.0, since - struck)
    return None


def read_back(
    name: str, writer: Writer, primary: Seat | None, transport: Transport, struck: float
) -> tuple[ShardWrites, int]:
    """Read back the acknowledged writes of one writer, and delete its keys.

    Args:
        name: the name of the shard or the primary.
        writer: a writer that has stopped.
        primary: the server that has its keys now; None if there is none.
        transport: sends the commands.
        struck: when the fault began.

    Returns:
        The results of the writer, and how many of its keys could not be deleted.
    """
    account, lost = writer.account, None
    if primary is not None and (found := _ask_all(primary, "GET", [*account.acknowledged], transport)) is not None:
        pairs = zip(account.acknowledged.items(), found, strict=True)
        account.lost = tuple(key for (key, value), reply in pairs if reply != value.encode())
        lost = len(account.lost)
    keys = [*account.acknowledged, *account.indeterminate, *account.refused]
    removed = _ask_all(primary, "UNLINK", keys, transport) if primary is not None else None
    left = len(keys) if removed is None else 0
    window = account.window(struck) if lost else None
    counts = (len(account.acknowledged), len(account.refused), len(account.indeterminate))
    return ShardWrites(name, *counts, account.longest_gap, account.longest_read_gap, lost, window), left


def _ask_all(seat: Seat, word: str, keys: Sequence[str], transport: Transport) -> list[object] | None:
    """Send one command for each key. Returns the replies, or None if the server refuses one or stops answering."""
    replies: list[object] = []
    for batch in _batches([(word, key) for key in keys]):
        answer = transport.ask({seat: batch}, timeout=TIMEOUT)[seat]
        if isinstance(answer, Silence) or any(isinstance(reply, ReplyError) for reply in answer):
            return None
        replies += answer
    return replies


def _batches(commands: Sequence[Command]) -> Iterator[Sequence[Command]]:
    for first in range(0, len(commands), BATCH):
        yield commands[first : first + BATCH]
