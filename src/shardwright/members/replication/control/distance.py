"""Measures how far away servers are, and joins small batches of work, so that they share one round trip.

A server runs a pipeline without serving other clients. Nearby, we therefore send one small batch after the reply to the
other. From afar, the server would then be idle nearly all the time. So many batches go in one pipeline, with a `BREAK`
before each. The server takes these breaks itself: pauses of the sender would vanish whenever the network delays a packet.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from math import inf

from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply, Silence
from shardwright.ports import Clock, Transport, WithBreaks

FAR = 0.003
"""Seconds of a round trip from which a break is clearly shorter."""
BREAK: Command = ("WAIT", 1_000_000, 1)
"""Waits for more replicas than exist, so the server serves other clients for 1 to 2 ms. It needs no key."""
TIMEOUT = 2.0
"""Seconds for one exchange."""
_TRIES, _SAMPLE = 4, 3


def distance(seats: Collection[Seat], transport: Transport, clock: Clock) -> float:
    """Seconds of a round trip to a sample of these servers; 0 if they are not `FAR`, or one is silent."""
    if not seats:
        return 0.0
    requests = dict.fromkeys(sorted(seats)[:_SAMPLE], (("TIME",),))
    shortest = inf
    for _ in range(_TRIES):  # a busy machine delays some answers, and a long way all
        began = clock.now()
        answers = transport.ask(requests, timeout=TIMEOUT)
        shortest = min(shortest, clock.now() - began)
        if shortest < FAR or any(isinstance(answer, Silence) for answer in answers.values()):
            return 0.0
    return shortest


def far_servers(seats: Collection[Seat], transport: Transport, clock: Clock) -> set[Seat]:
    """Those of these primaries that should get their batches `with_breaks`. One that refuses a `BREAK` must not."""
    if not distance(seats, transport, clock):
        return set()
    answers = transport.ask(dict.fromkeys(seats, WithBreaks([BREAK])), timeout=TIMEOUT)
    return {seat for seat, answer in answers.items() if not isinstance(answer, Silence) and isinstance(answer[0], int)}


def with_breaks(batches: Iterable[Sequence[Command]]) -> WithBreaks:
    """One pipeline with all these batches."""
    return WithBreaks(command for batch in batches for command in (BREAK, *batch))


def without_breaks(pipeline: Sequence[Command], replies: Sequence[Reply]) -> list[Reply]:
    """The replies to all other commands of a pipeline."""
    return [reply for command, reply in zip(pipeline, replies, strict=True) if command is not BREAK]
