"""`discover`: finds all servers and Sentinels of a running deployment, starting from one of them. Read-only."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from shardwright.errors import PlanError
from shardwright.model.endpoint import host_port
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply, Silence
from shardwright.modes.sentinel.parsing import parse_sentinel, parse_server, sentinel_questions, server_questions
from shardwright.modes.sentinel.state import Address, ServerView, State, unlinked, unsettled
from shardwright.ports import TIMEOUT, Transport
from shardwright.server.modules import LIST_MODULES, read_modules
from shardwright.server.replies import Unreadable, parse_info, printable
from shardwright.server.running_settings import readable_settings

SeatAt = Callable[[str, int, int], Seat]
"""Returns the seat for an IP address, a client port and a bus port."""


def discover(transport: Transport, door: Seat, seat_at: SeatAt) -> State | None:
    """The deployment of the Sentinel at `door`, or of the server at `door` if no Sentinel watches it.

    Returns None if a cluster node answers there, or nothing does. Seats are named after their addresses.

    Raises:
        PlanError: ``adopt-engine``, ``adopt-layout``, ``adopt-member-silent``, ``adopt-not-whole``.
    """
    answer = transport.ask({door: (("INFO",), ("PUBSUB", "CHANNELS", "__sentinel__:hello"))}, timeout=TIMEOUT)[door]
    if isinstance(answer, Silence) or not isinstance(answer[0], bytes):
        return None
    info = parse_info(answer[0])
    if re.match(r"[1-6]\.", version := info.get("redis_version", "")):
        text = f"{door} runs Redis {printable(version)}; shardwright supports 7.0 and newer"
        raise PlanError("adopt-engine", text, hint="upgrade it; then adopt again")
    if "sentinel_masters" in info:
        return _watched(transport, door, seat_at)
    if info.get("cluster_enabled") != "0":
        return None
    if isinstance(answer[1], list) and answer[1]:
        text = f"Sentinels watch {door}; wanted one of them, or a server without Sentinels"
        raise PlanError("adopt-layout", text, hint="name one of its Sentinels, usually on port 26379")
    return _unwatched(transport, door, seat_at)


def _unwatched(transport: Transport, door: Seat, seat_at: SeatAt) -> State:
    """A primary and its replicas, if it has any. The primary comes first, at the address that its replicas use."""
    (first,) = _servers(transport, [door]).values()
    (primary,) = _servers(transport, [seat_at(*first.primary, 0)]).values() if first.primary else (first,)
    links = primary.links | ({first.at} if first.primary and not first.primary_link_up else set())
    replicas = _servers(transport, [seat_at(*at, 0) for at in sorted(links)])
    _refuse_chains(primary, replicas.values())
    followed = {view.primary for view in replicas.values() if view.primary} or {primary.at}
    servers = _servers(transport, [seat_at(*at, 0) for at in sorted(followed)])
    if {view.at for view in servers.values()} != followed or len(followed) > 1:
        known = ", ".join(host_port(*at) for at in sorted(followed))
        hint = "send each replica REPLICAOF with the primary's IP address; then adopt again"
        raise PlanError("adopt-layout", f"the replicas know their primary as {known}; wanted one IP address", hint=hint)
    state = State({**servers, **replicas}, {}, {})
    if why := unlinked(state):
        raise _not_whole(why)
    return state


def _refuse_chains(primary: ServerView, replicas: Iterable[ServerView]) -> None:
    for view in (primary, *replicas):
        if view.primary and (view.links or view is primary):
            text = f"{host_port(*view.at)} is a replica with replicas of its own; wanted all to copy the primary"
            hint = f"send its replicas  REPLICAOF {view.primary[0]} {view.primary[1]}; then adopt again"
            raise PlanError("adopt-layout", text, hint=hint)


def _servers(transport: Transport, seats: Iterable[Seat]) -> dict[Seat, ServerView]:
    def parse(at: Address, replies: Sequence[Reply]) -> ServerView:
        return replace(parse_server(at, replies[:-1]), modules=read_modules(replies[-1]))

    return _read(transport, seats, (*server_questions(readable_settings()), LIST_MODULES), parse)


def _not_whole(why: str) -> PlanError:
    return PlanError("adopt-not-whole", f"the deployment is not healthy: {why}", hint="repair it; then adopt again")


def _watched(transport: Transport, door: Seat, seat_at: SeatAt) -> State:
    names = sorted(_read(transport, [door], sentinel_questions(""), parse_sentinel)[door].names)
    _refuse_other_primaries(door, names)
    seats, known = [door], set[Address]()
    for _ in range(3):  # the first Sentinel lists the others, which then list its announced address
        sentinels = _read(transport, seats, sentinel_questions(names[0]), parse_sentinel)
        watches = [view.watch for view in sentinels.values() if view.watch]
        known |= {at for watch in watches for at in watch.sentinels}
        seats = [seat_at(*at, 0) for at in sorted(known)] or seats
    for seat, view in sentinels.items():
        _refuse_other_primaries(seat, sorted(view.names))
    servers = sorted({seat_at(*at, 0) for watch in watches for at in (watch.primary, *watch.replicas)})
    state = State(_servers(transport, servers), sentinels, {})
    if why := unsettled(state) or unlinked(state) or ("" if watches else "the other Sentinels watch no primary"):
        raise _not_whole(why)
    if state.primary is None:
        text = f"the Sentinels know the primary as {state.called(state.named[0])}; wanted its IP address"
        hint = "monitor it by its address, with announce-hostnames no; then adopt again"
        raise PlanError("adopt-layout", text, hint=hint)
    _refuse_chains(state.servers[state.primary], state.servers.values())
    return state


def _refuse_other_primaries(sentinel: Seat, names: Sequence[str]) -> None:
    if len(names) != 1:
        text = f"{sentinel} watches {len(names)} primaries ({', '.join(names) or 'none'}), wanted 1"
        raise PlanError("adopt-layout", text, hint="give each primary its own Sentinels; then adopt again")


def _read[View](
    transport: Transport,
    seats: Iterable[Seat],
    questions: Sequence[Command],
    parse: Callable[[Address, Sequence[Reply]], View],
) -> dict[Seat, View]:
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
