"""Asks servers around the stop of a whole deployment: what they hold, and whether replicas have the last writes.

A primary saves all writes by itself. The pause gives them to the replicas, too, in case its disk does not come back.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Protocol

from shardwright.errors import ApplyError
from shardwright.members.phase_frame import timed_out
from shardwright.members.replication.control.save_files import WaitContext
from shardwright.members.replication.control.server_work import ServerWork
from shardwright.members.replication.stop_hazards import SETTINGS, CopyState, copy_state
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Silence, refusal_of
from shardwright.ports import RequireLock, Transport
from shardwright.server.commands import RELEASE_WRITES, hold_writes
from shardwright.server.replies import Unreadable, number, parse_info, parse_settings, printable
from shardwright.server.temporary_settings import STOP_FENCE, STOPPING
from shardwright.waiting import STALL_LIMIT, Wait

TIMEOUT = 10.0
"""Time limit in seconds for one answer."""
PAUSE = 20.0
"""Seconds after which paused writes continue by themselves, for example if the run is killed."""
CATCH_UP_LIMIT = 30.0
"""Time limit in seconds for the replicas to confirm the last write."""


class PauseContext(WaitContext, Protocol):
    """What a pause needs from a run."""

    @property
    def require_lock(self) -> RequireLock:
        """Fails if the run has lost its lock."""


def read_copies(seats: Iterable[Seat], transport: Transport) -> tuple[dict[Seat, CopyState], dict[Seat, Silence]]:
    """What each server holds, and why the others did not tell."""
    copies, silences = {}, {}
    questions = (("INFO",), ("CONFIG", "GET", *SETTINGS))
    for seat, answer in transport.ask(dict.fromkeys(sorted(seats), questions), timeout=TIMEOUT).items():
        if isinstance(answer, Silence):
            silences[seat] = answer
            continue
        try:
            copies[seat] = copy_state(parse_info(answer[0]), parse_settings(answer[1]))
        except Unreadable as error:
            silences[seat] = Silence(seat, "unreadable", printable(str(error)))
    return copies, silences


def answering(seats: Iterable[Seat], transport: Transport) -> list[Seat]:
    """The seats at which a server answers, even if it refuses the login."""
    copies, silences = read_copies(seats, transport)
    alive = ("unauthorised", "loading", "busy", "clients-full", "protected")
    return [*copies, *(seat for seat, silence in silences.items() if silence.reason in alive)]


@contextmanager
def writes_paused(primaries: Collection[Seat], context: PauseContext) -> Iterator[None]:
    """Pause writes, and wait until the linked replicas have all earlier ones. After an error, writes continue.

    The block must not use the transport: another thread renews the pause.

    Raises:
        ApplyError: ``step-refused``, ``wait-timed-out``.
    """
    transport = context.transport
    last_writes: dict[Seat, int] = {}

    def lag() -> str:
        behind = _behind(primaries, last_writes, transport)
        if behind:
            _pause(primaries, transport)  # the wait may be longer than one pause
        return behind

    context.require_lock()
    try:
        for seat, answer in _pause(primaries, transport).items():
            if why := refusal_of(answer):
                hint = "fix what the server reports; then run the same command again"
                raise ApplyError("step-refused", f"{seat} did not pause writes: {why}", hint=hint)
        _wait("pause writes", CATCH_UP_LIMIT, lag, context)
        with _renewing_pause(primaries, transport):
            yield
    except BaseException:
        _release_writes(primaries, transport)
        raise


def refuse_writes(primaries: Collection[Seat], context: PauseContext) -> None:
    """Like `writes_paused`, beside running Sentinels. Clients get NOREPLICAS until the server ends, or a run undoes it."""
    transport = context.transport
    commands = (*(row.command() for row in STOP_FENCE), ("INFO", "replication"))
    last_writes = {}
    context.require_lock()
    for seat, answer in transport.ask(dict.fromkeys(primaries, commands), timeout=TIMEOUT).items():
        if why := refusal_of(answer):
            hint = "fix what the server reports; then run the same command again"
            raise ApplyError("step-refused", f"{seat} still accepts writes: {why}", hint=hint)
        assert not isinstance(answer, Silence)
        last_writes[seat] = number(parse_info(answer[-1]), "master_repl_offset")

    def lag() -> str:
        copies, silences = read_copies(primaries, transport)
        for seat, silence in silences.items():
            return f"{seat}: {silence.detail}"
        for seat, copy in copies.items():
            # The primary's own offset keeps growing, by the messages of the Sentinels.
            if min(copy.acknowledged, default=-1) < last_writes[seat]:
                return f"a replica lacks the last writes of {seat}"
        return ""

    _wait("refuse writes", CATCH_UP_LIMIT, lag, context)


def _pause(primaries: Collection[Seat], transport: Transport) -> Mapping[Seat, Answer]:
    return transport.ask(dict.fromkeys(primaries, (hold_writes(round(PAUSE * 1000)),)), timeout=TIMEOUT)


@contextmanager
def _renewing_pause(primaries: Collection[Seat], transport: Transport) -> Iterator[None]:
    """The last save of a replica may outlast a pause. It would then lack the writes that follow."""
    end = threading.Event()

    def renew() -> None:
        while not end.wait(PAUSE / 4):
            _pause(primaries, transport)

    renewal = threading.Thread(target=renew, daemon=True)
    renewal.start()
    try:
        yield
    finally:
        end.set()
        renewal.join(2 * TIMEOUT)


def mark_stopping(seats: Iterable[Seat], transport: Transport) -> None:
    """Note on these servers that a stop has begun. One that refuses the mark can still be stopped."""
    transport.ask(dict.fromkeys(seats, (STOPPING.command(),)), timeout=TIMEOUT)


def end_pause_of_stop(seats: Iterable[Seat], transport: Transport) -> None:
    """End the pause that a killed stop has left. Do that before Sentinels start: they would replace a paused primary.

    Any other pause stays. That of a failover keeps a former primary from confirming writes that it would lose.
    """
    answers = transport.ask(dict.fromkeys(seats, (("CONFIG", "GET", STOPPING.name),)), timeout=TIMEOUT)
    marked = []
    for seat, answer in answers.items():
        if not isinstance(answer, Silence) and STOPPING.pair in parse_settings(answer[0]).items():
            marked.append(seat)
    if marked:
        _release_writes(marked, transport)


def _release_writes(seats: Iterable[Seat], transport: Transport) -> None:
    transport.ask(dict.fromkeys(seats, (RELEASE_WRITES,)), timeout=TIMEOUT)


def await_loaded(seats: Iterable[Seat], context: WaitContext) -> None:
    """Wait until none of these servers loads its data. Servers that don't answer are left to the proof.

    Raises:
        ApplyError: ``wait-timed-out``.
    """
    questions = dict.fromkeys(seats, (("PING",),))

    def loading() -> str:
        answers = context.transport.ask(questions, timeout=TIMEOUT).items()
        late = (seat for seat, answer in answers if isinstance(answer, Silence) and answer.reason == "loading")
        return next((f"{seat} is loading its data" for seat in late), "")

    _wait("load data", STALL_LIMIT, loading, context, ServerWork(context.transport, questions))


def _behind(primaries: Iterable[Seat], last_writes: dict[Seat, int], transport: Transport) -> str:
    """Notes each primary's first offset in `last_writes`: pings move the offset on, although writes are paused."""
    copies, silences = read_copies(primaries, transport)
    for seat, copy in copies.items():
        last_writes.setdefault(seat, copy.offset)
    for seat, silence in silences.items():
        return f"{seat}: {silence.detail}"
    for seat, copy in copies.items():
        lag = last_writes[seat] - min(copy.acknowledged, default=copy.offset)
        if lag > 0:
            return f"a replica is {lag:,} bytes behind {seat}"
    return ""


def _wait(
    phase: str, limit: float, lack: Callable[[], str], context: WaitContext, work: ServerWork | None = None
) -> None:
    hint = f"see what the servers do: shardwright status {ENVIRONMENT}  then run the same command again"
    wait = Wait(context.clock, limit, 0.1, longest_pause=1.0, progress=context.progress, phase=phase, work=work)
    wait.until(lack, lambda detail: timed_out(phase, limit, wait.with_work(detail), hint))
