"""Which server is the primary, even if servers and Sentinels disagree, and which writes the others would lose. Pure.

Offsets are compared only within one replication stream. Where they prove nothing, the user decides.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from shardwright.errors import PlanError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology


def choose_primary(topology: Topology, state: State) -> Seat:
    """The primary that the Sentinels name. If they name no actual primary, the servers' state decides.

    The result is a replica if no primary has data: then the plan promotes it. It is the server that the user asked for
    if that has writes of its own, because a usual failover to it would lose them.

    Raises:
        PlanError: ``primary-foreign``, ``primary-unclear``.
    """
    _refuse_foreign(state)
    servers = {seat: state.servers[seat] for seat in topology.all_servers if seat in state.servers}
    primaries, found = _primaries(topology, state), _acting_primaries(topology, state)
    holding = [seat for seat, view in servers.items() if view.keys]
    asked = topology.asked_primary
    if asked is not None and asked in (found or holding):
        return asked
    if asked is not None and found and asked in _diverged(state, found[0]):
        return asked
    if any(view.keys for view in state.staying.values()):  # a server that was detached earlier has old data
        primaries = [seat for seat in primaries if not seat.leaving or servers[seat].writable]
    newest = [seat for seat in (*primaries, *servers) if all(map(servers[seat].contains, servers.values()))]
    found = found or [seat for seat in primaries if seat in holding] or newest[:1]
    if len(found) != 1:
        lines = "".join(f"\n- {_described(seat, state)}" for seat in found or holding)
        text = f"neither the Sentinels nor the servers show which one is the primary:{lines}"
        hint = f"name the one with the right data: shardwright apply {ENVIRONMENT} --primary SERVER"
        raise PlanError("primary-unclear", text, hint=hint)
    return found[0]


def discarded_writes(topology: Topology, state: State, primary: Seat) -> Iterator[Hazard]:
    """A hazard for each server that would lose writes, and another one if that is the acting primary.

    That one has its own consent, so that a consent for a stray server never covers the data that clients use.
    """
    acting = _acting_primaries(topology, state)
    for seat in _diverged(state, primary):
        both = f"{_described(seat, state)}; {_described(primary, state)}"
        text = f"writes that {seat} has and {primary} lacks would be lost: {both}"
        if topology.asked_primary is None and state.servers[seat].primary is None and not seat.leaving:
            text += f" (to keep the data of {seat} instead: shardwright apply {ENVIRONMENT} --primary {seat})"
        yield Hazard("discards-writes", seat.name, text)
        if seat in acting and primary not in acting:
            text = f"Sentinels or replicas follow {seat} as the primary; the data of {primary} would replace its own"
            yield Hazard("overwrites-primary", seat.name, text)


def _diverged(state: State, primary: Seat) -> Iterator[Seat]:
    """The servers that do not copy `primary`, and may have writes that it lacks.

    A server that the Sentinels know and that refuses writes does not count. This is the old primary after each
    failover, and the Sentinels make it a replica themselves.
    """
    leader = state.servers[primary]
    known = {at for watch in state.watches.values() if watch.primary == leader.at for at in watch.replicas}
    for seat, view in state.servers.items():
        if seat == primary or (view.primary == leader.at and leader.primary is None) or leader.contains(view):
            continue
        if view.writable or view.at not in known:
            yield seat


def _primaries(topology: Topology, state: State) -> list[Seat]:
    """The servers that are no replicas. One that serves clients comes first, even if it is empty."""
    seats = [seat for seat in topology.all_servers if seat in state.servers and state.servers[seat].primary is None]
    return sorted(seats, key=lambda seat: not state.servers[seat].writable)


def _acting_primaries(topology: Topology, state: State) -> list[Seat]:
    """The primaries that the Sentinels name; or else, those that have replicas."""
    primaries = _primaries(topology, state)
    followed = {view.primary for view in state.servers.values()}
    return _named(state, primaries) or [seat for seat in primaries if state.servers[seat].at in followed]


def _named(state: State, primaries: Sequence[Seat]) -> list[Seat]:
    """The `primaries` that Sentinels report for the latest failover. In a tie, those that most Sentinels report."""
    epochs = {
        seat: [w.epoch for w in state.watches.values() if w.primary == state.servers[seat].at] for seat in primaries
    }
    ranks = {seat: (max(found), len(found)) for seat, found in epochs.items() if found}
    return [seat for seat, rank in ranks.items() if rank == max(ranks.values())]


def _refuse_foreign(state: State) -> None:
    """Reject a running primary outside of `cluster.yml`, unless most Sentinels name a server inside."""
    watches = state.watches.values()
    running = [watch.primary for watch in watches if not watch.doubts]
    running += [view.primary for view in state.servers.values() if view.primary and view.primary_link_up]
    foreign = [at for at in running if state.at(at) is None]
    if foreign and 2 * sum(state.at(watch.primary) is not None for watch in watches) <= len(watches):
        text = f"the primary is {state.called(foreign[0])}, which is not a server in cluster.yml"
        hint = "put it back into cluster.yml; or stop these Sentinels, if they belong to another deployment"
        raise PlanError("primary-foreign", text, hint=hint)


def _described(seat: Seat, state: State) -> str:
    view = state.servers[seat]
    role = "accepts writes" if view.writable else "is a primary that refuses writes"
    role = f"is a replica of {state.called(view.primary)}" if view.primary else role
    since = f"{datetime.fromtimestamp(view.saved, UTC):%Y-%m-%d %H:%M:%S}"
    writes = f"{count(view.unsaved, 'write')} since {since} UTC"
    return f"{seat} {role} ({count(view.keys, 'key')}, offset {view.offset:,}, {writes})"
