"""Notices servers that stop while a wait runs, such as a replica that can't load its copy, and quotes their logs."""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.engines.listpack_fault import loading_hint
from shardwright.errors import ApplyError
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import Clock, Supervisor, Transport
from shardwright.server.replies import printable

DOWN_LIMIT = 90.0
"""Seconds for which a process may be down while replicas copy the primary. The copy itself may take much longer."""
TIMEOUT = 2.0
_PAUSE = 15.0
"""Seconds between two looks of `Downtime`. Most waits end before the first."""


class Downtime:
    """Measures how long the servers that a wait needs have been down."""

    def __init__(self, transport: Transport, clock: Clock) -> None:
        self._transport, self._clock = transport, clock
        self._looked = clock.now()
        self._since: dict[Seat, float] = {}

    def is_too_long(self, seats: Iterable[Seat]) -> bool:
        """Whether one of these servers has refused connections at each look for `DOWN_LIMIT`."""
        now = self._clock.now()
        if now - self._looked < _PAUSE:
            return False
        self._looked = now
        self._since = {seat: self._since.get(seat, now) for seat in _stopped(seats, self._transport)}
        return any(now - since >= DOWN_LIMIT for since in self._since.values())


def with_last_words(
    error: ApplyError, seats: Iterable[Seat], transport: Transport, supervisor: Supervisor
) -> ApplyError:
    """Add the last log line of each stopped server among `seats` to the error that ended a wait."""
    last_lines = {seat: supervisor.last_words(seat) for seat in _stopped(seats, transport)}
    lines = "".join(f"\n- {seat}: {printable(line, 400)}" for seat, line in last_lines.items() if line)
    if not lines:
        return error
    message = f"{error.message}\nthese servers have stopped, with the last line of their logs:{lines}"
    return ApplyError(error.code, message, hint=loading_hint(" ".join(last_lines.values()), error.hint))


def _stopped(seats: Iterable[Seat], transport: Transport) -> list[Seat]:
    answers = transport.ask(dict.fromkeys(seats, (("PING",),)), timeout=TIMEOUT)
    return [seat for seat, answer in answers.items() if isinstance(answer, Silence) and answer.reason == "refused"]
