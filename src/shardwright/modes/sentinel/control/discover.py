"""`discover`: finds all servers and Sentinels of a running deployment, starting from one Sentinel. Read-only."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

from shardwright.errors import PlanError
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply, Silence
from shardwright.modes.sentinel.control.observe import TIMEOUT
from shardwright.modes.sentinel.parsing import parse_sentinel, parse_server, sentinel_questions, server_questions
from shardwright.modes.sentinel.state import Address, State, unlinked, unsettled
from shardwright.ports import Transport
from shardwright.server.replies import Unreadable, parse_fields, text_of
from shardwright.server.running_settings import readable_settings

SeatAt = Callable[[str, int, int], Seat]
"""Returns the seat for an IP address, a client port and a bus port."""
_View = TypeVar("_View")


def discover(transport: Transport, door: Seat, seat_at: SeatAt) -> State | None:
    """The deployment of the Sentinel at `door`; or only the server at `door`, if it is a standalone one.

    Returns None if a cluster node answers there, or nothing does. Seats are named after their addresses.

    Raises:
        PlanError: ``adopt-layout``, ``adopt-member-silent``, ``adopt-not-whole``.
    """
    answer = transport.ask({door: (("INFO",), ("PUBSUB", "CHANNELS", "__sentinel__:hello"))}, timeout=TIMEOUT)[door]
    if isinstance(answer, Silence) or not isinstance(answer[0], bytes):
        return None
    info = parse_fields(text_of(answer[0]))
    if "sentinel_masters" in info:
        return _watched(transport, door, seat_at)
    if info.get("cluster_enabled") != "0":
        return None
    if info.get("role") != "master" or info.get("connected_slaves") != "0" or answer[1]:
        text = f"{door} has a primary, replicas or Sentinels; wanted a Sentinel, or a server on its own"
        raise PlanError("adopt-layout", text, hint="name one of its Sentinels, usually on port 26379")
    return State(_read(transport, [door], server_questions(readable_settings()), parse_server), {}, {})


def _watched(transport: Transport, door: Seat, seat_at: SeatAt) -> State:
    names = sorted(_read(transport, [door], sentinel_questions(""), parse_sentinel)[door].names)
    if len(names) != 1:
        text = f"{door} watches {len(names)} primaries ({', '.join(names) or 'none'}), wanted 1"
        raise PlanError("adopt-layout", text, hint="give each primary its own Sentinels; then adopt again")
    seats, known = [door], set[Address]()
    for _ in range(3):  # the first Sentinel lists the others, which then list its announced address
        sentinels = _read(transport, seats, sentinel_questions(names[0]), parse_sentinel)
        watches = [view.watch for view in sentinels.values() if view.watch]
        known |= {at for watch in watches for at in watch.sentinels}
        seats = [seat_at(*at, 0) for at in sorted(known)] or seats
    servers = sorted({seat_at(*at, 0) for watch in watches for at in (watch.primary, *watch.replicas)})
    state = State(_read(transport, servers, server_questions(readable_settings()), parse_server), sentinels, {})
    if why := unsettled(state) or unlinked(state) or ("" if watches else "the other Sentinels watch no primary"):
        raise PlanError("adopt-not-whole", f"the deployment is not healthy: {why}", hint="repair it; then adopt again")
    return state


def _read(
    transport: Transport,
    seats: Iterable[Seat],
    questions: Sequence[Command],
    parse: Callable[[Address, Sequence[Reply]], _View],
) -> dict[Seat, _View]:
    views, silent = {}, []
    for seat, answer in transport.ask(dict.fromkeys(seats, questions), timeout=TIMEOUT).items():
        if isinstance(answer, Silence):
            silent.append(f"{seat} ({answer.detail})")
            continue
        at = transport.endpoint(seat)
        try:
            views[seat] = parse((at.host, at.port), answer)
        except Unreadable as error:
            silent.append(f"{seat} ({error})")
    if silent:
        hint = (
            "start them, and give their password with --password-env; if they are gone for good, send "
            "SENTINEL RESET *  to one Sentinel after the other; then adopt again"
        )
        raise PlanError("adopt-member-silent", f"no usable answer from {'; '.join(silent)}", hint=hint)
    return views
