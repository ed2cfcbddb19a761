"""Which server is the primary, even if servers and Sentinels disagree, and which writes the others would lose. Pure.

History decides, not the number of keys: a primary that clients have emptied is the newest. Offsets are compared only
within one replication stream. Where they prove nothing, the user decides.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from shardwright.errors import PlanError
from shardwright.members.replication.zones import in_primary_zone
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.modes.sentinel.state import ServerView, State
from shardwright.modes.sentinel.topology import Topology


def choose_primary(topology: Topology, state: State) -> Seat:
    """The primary that the Sentinels name. If they name no actual primary, the servers' state decides.

    The result is a replica if it is newer than all primaries: then the plan promotes it. It is the server that the user
    asked for if that has writes of its own, because a usual failover to it would lose them.

    Raises:
        PlanError: ``primary-foreign``, ``primary-unclear``.
    """
    _refuse_foreign(state)
    servers = {seat: state.servers[seat] for seat in topology.all_servers if seat in state.servers}
    servers = {seat: servers[seat] for seat in in_primary_zone(servers)} | servers
    primaries, found = _primaries(topology, state), _acting_primaries(topology, state)
    holding = [seat for seat, view in servers.items() if _has_data(view, state)]
    asked = topology.asked_primary
    if asked is not None and asked in (found or holding):
        return asked
    if asked is not None and found and asked in _diverged(state, found[0]):
        return asked
    if any(not seat.leaving for seat in holding):  # a server that was detached earlier has old data
        primaries = [seat for seat in primaries if not seat.leaving or servers[seat].writable]
    newest = [seat for seat in (*primaries, *servers) if all(map(servers[seat].contains, servers.values()))]
    found = found or newest[:1] or [seat for seat in primaries if seat in holding]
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
            text += (
                f" (to keep the data of {seat} instead: shardwright apply {ENVIRONMENT} --primary {seat}; "
                'to keep both, see "Repair" in: shardwright explain sentinel)'
            )
        yield Hazard(HazardKind.DISCARDS_WRITES, seat.name, text)
        if seat in acting and primary not in acting:
            text = f"Sentinels or replicas follow {seat} as the primary; the data of {primary} would replace its own"
            yield Hazard(HazardKind.OVERWRITES_PRIMARY, seat.name, text)


def left_to_sentinels(topology: Topology, state: State) -> dict[Seat, bool]:
    """The servers that a failover has left behind, and whether a Sentinel reaches each. It then attaches the server.

    Pings and the Sentinels' own messages raise an offset, too. So an old primary seems to have writes of its own after
    any failover, and a run waits for the Sentinels before it asks. It asks at once if a server shows that clients have
    written to it, or if the user has chosen it.
    """
    primary = state.primary
    if primary is None or state.servers[primary].primary is not None:
        return {}
    servers = {}
    for seat in _diverged(state, primary):
        view = state.servers[seat]
        if seat == topology.asked_primary or _shows_own_writes(view, state.servers[primary]):
            continue
        entries = [watch.replicas[view.at] for watch in state.watches.values() if view.at in watch.replicas]
        if entries:
            servers[seat] = any(not entry.lost for entry in entries)
    return servers


def _shows_own_writes(view: ServerView, leader: ServerView) -> bool:
    """Whether a server accepts writes, or has more keys than the primary that replaced it."""
    replaced = view.histories[0] == leader.histories[1]
    return view.writable or (replaced and view.keys > leader.keys)


def _has_data(view: ServerView, state: State) -> bool:
    """Whether a server has keys, or may have deleted keys that another one still has."""
    return bool(view.keys) or not all(other.contains(view) for other in state.servers.values())


def _diverged(state: State, primary: Seat) -> Iterator[Seat]:
    """The servers that do not copy `primary`, and may have writes that it lacks."""
    leader = state.servers[primary]
    for seat, view in state.servers.items():
        follows = view.primary == leader.at and leader.primary is None
        if seat != primary and not follows and not leader.contains(view):
            yield seat


def _primaries(topology: Topology, state: State) -> list[Seat]:
    """The servers that are no replicas. One that serves clients comes first, even if it is empty."""
    seats = [seat for seat in topology.all_servers if seat in state.servers and state.servers[seat].primary is None]
    return sorted(seats, key=lambda seat: (not state.servers[seat].writable, not seat.in_primary_zone))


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
