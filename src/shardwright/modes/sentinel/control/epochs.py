"""Gives Sentinels an epoch far above all that they know, reads it back, and has them save it.

A Sentinel has two epochs. ``config-epoch`` belongs to its primary, and decides which side wins. ``current-epoch`` counts
elections, and the next failover gets it. That one can be far higher, because SENTINEL REMOVE resets only the first.

No command shows ``current-epoch``. But a Sentinel votes in no epoch below it, so it is asked to vote until it does. It votes
for itself: that starts no failover, whereas a vote for another one would delay its next.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply, Silence, refusal_of
from shardwright.modes.sentinel.commands import SAVE_SENTINEL, request_vote
from shardwright.modes.sentinel.control.greetings import Greetings
from shardwright.modes.sentinel.state import Address, Watch
from shardwright.ports import Transport
from shardwright.server.replies import Unreadable, number, parse_settings, text_of

LEAD = 1_000_000
"""The epochs to gain. The other side gains one with each election."""
TIMEOUT = 10.0
"""Seconds for one answer. A Sentinel syncs its file twice before it votes."""
_MOST_VOTES = 100


def gain_lead(watches: Mapping[Seat, Watch], name: str, primary: Address | None, transport: Transport) -> list[str]:
    """Put the next failover of these Sentinels at least `LEAD` epochs ahead, and also their `primary` if one is given.

    Returns why that is not certain, for each Sentinel. A refusal stops nothing: a lead that is in doubt may still win.
    """
    doubts: dict[Seat, str] = {}
    highest = max(watch.epoch for watch in watches.values())
    for seat in watches:
        with _noting_doubt(seat, doubts):
            highest = _epoch_ceiling(seat, name, highest, transport)
    epoch = highest + LEAD

    greetings = Greetings(watches, name, transport)
    if primary is None:
        refusals = greetings.send(epoch, min(watch.primary for watch in watches.values()), 0)
    else:
        refusals = greetings.send(epoch, primary, epoch)

    # A Sentinel gives the same answer to a greeting that it takes, and to one that it drops.
    for seat in watches:
        with _noting_doubt(seat, doubts):
            if primary is None:
                found = _vote(seat, name, epoch, transport)
            else:
                found = number(_primary_fields(seat, name, transport), "config-epoch")
            if found < epoch:
                doubts.setdefault(seat, refusals.get(seat, f"it has epoch {found:,} instead of {epoch:,}"))
    return [f"{seat}: {doubt}" for seat, doubt in doubts.items()]


def save_epochs(watches: Mapping[Seat, Watch], transport: Transport) -> list[str]:
    """Returns the refusals. By itself, a Sentinel saves the epoch of a greeting's primary only if that is a new one."""
    answers = transport.ask(dict.fromkeys(watches, (SAVE_SENTINEL,)), timeout=TIMEOUT)
    return [f"{seat}: {refusal}" for seat, answer in answers.items() if (refusal := refusal_of(answer))]


def _epoch_ceiling(seat: Seat, name: str, known: int, transport: Transport) -> int:
    """An epoch that is at least `known`, and at least the Sentinel's ``current-epoch``."""
    epoch = known
    last_vote = _vote(seat, name, 0, transport)
    for attempt in range(_MOST_VOTES):
        epoch = max(epoch, last_vote) + 1 + LEAD * attempt**2
        last_vote = _vote(seat, name, epoch, transport)
        if last_vote == epoch:
            return epoch
    raise Unreadable(f"it votes in no epoch up to {epoch:,}")


def _vote(seat: Seat, name: str, epoch: int, transport: Transport) -> int:
    """Ask a Sentinel to vote for itself in `epoch`. Returns the epoch of its last vote."""
    own_id = text_of(_ask(seat, ("SENTINEL", "MYID"), transport))
    fields = _primary_fields(seat, name, transport)  # it may just have heard of a failover
    primary = fields.get("ip", ""), number(fields, "port")
    match _ask(seat, request_vote(primary, epoch, own_id), transport):
        case [_, _, int() as last_vote]:
            return last_vote
        case _:
            raise Unreadable("its vote has no epoch")


def _primary_fields(seat: Seat, name: str, transport: Transport) -> dict[str, str]:
    return parse_settings(_ask(seat, ("SENTINEL", "MASTER", name), transport))


def _ask(seat: Seat, command: Command, transport: Transport) -> Reply:
    answer = transport.ask({seat: (command,)}, timeout=TIMEOUT)[seat]
    if isinstance(answer, Silence) or refusal_of(answer):
        raise Unreadable(refusal_of(answer))
    return answer[0]


@contextmanager
def _noting_doubt(seat: Seat, doubts: dict[Seat, str]) -> Iterator[None]:
    try:
        yield
    except Unreadable as error:
        doubts.setdefault(seat, str(error))
