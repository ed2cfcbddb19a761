"""Finds the primary and its replicas for the survey, from the servers that run and the disks of the others. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from shardwright.members.replication.survey import Absence, Member, ServerAnswer, ShardSurvey, member_at
from shardwright.model.disk import Disk
from shardwright.model.endpoint import host_port
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.sentinel.state import Address, State
from shardwright.modes.sentinel.topology import Topology
from shardwright.server.replies import number

ELECTION = 15.0
"""Seconds in which Sentinels elect a leader, or give up."""


def survey_shard(
    topology: Topology,
    state: State,
    answers: Mapping[Seat, ServerAnswer | Silence],
    disks: Mapping[Seat, Disk],
    addresses: Mapping[Seat, Address],
) -> tuple[ShardSurvey, ...]:
    """The only shard; none if no server has data. `state` has the views of the Sentinels."""
    members = {seat: member_at(seat, answers[seat], disks[seat]) for seat in answers}
    followed = {seat: _followed(answers[seat], disks[seat]) for seat in answers}
    primaries = [seat for seat in answers if _is_primary(answers[seat], disks[seat]) and members[seat].position]
    at = _primary_address(state, members, primaries, followed, addresses)
    if at is None:
        return ()
    home = next((seat for seat, address in addresses.items() if address == at), None)
    primary = members[home] if home is not None else Member(host_port(*at))  # the user has taken it out
    if home is not None and home not in primaries and primary.position is not None and not primary.running:
        primary = replace(primary, damage=primary.damage or "its disk is from before it became the primary")
    if not primary.answers and (primary.unknown or home is None) and _is_reached(at, state, members, followed):
        primary = replace(primary, running=True, unknown=primary.unknown or "it is not in cluster.yml")
    silence = 0.0 if primary.running else _silence(at, state)
    replicas = tuple(
        replace(member, follows=followed[seat] == at, behind=_behind(answers[seat], silence))
        for seat, member in members.items()
        if seat != home and (followed[seat] == at or not seat.leaving)
    )
    voters = sum(watch.primary == at for watch in state.watches.values())
    has_votes = (
        voters >= int(topology.quorum) and 2 * voters > len(topology.all_sentinels) and not _has_stalled(state, silence)
    )
    names = {address: seat.name for seat, address in addresses.items()}
    silent = (seat for seat, member in members.items() if not member.running and seat in addresses)
    absences = {seat.name: absence for seat in silent if (absence := _absence(addresses[seat], state, names))}
    return (ShardSurvey(topology.primary_name, primary, replicas, has_votes=has_votes, absences=absences),)


def _has_stalled(state: State, silence: float) -> bool:
    """Whether an election is overdue. After a split vote, Sentinels pause for twice their failover timeout."""
    watches = state.watches.values()
    down_after = max((number(watch.options, "down-after-milliseconds") / 1000 for watch in watches), default=0.0)
    return silence > down_after + ELECTION and not any("failover_in_progress" in watch.doubts for watch in watches)


def _absence(at: Address, state: State, names: Mapping[Address, str]) -> Absence | None:
    """What the Sentinels remember of a server. A failover makes them forget all but its address."""
    watches = state.watches.values()
    if silence := _silence(at, state):
        return Absence(silence, failed=all(watch.doubts for watch in watches if watch.primary == at))
    rows = [(watch, watch.replicas[at]) for watch in watches if at in watch.replicas]
    if not rows:
        return None
    failed = all(row.lost for _, row in rows)
    if met := [row for _, row in rows if row.met]:
        last = min(met, key=lambda row: row.silent)
        return Absence(last.silent / 1000, failed, names.get(last.follows, "") if last.follows else "")
    # The failover began when it had been silent for that long. A Sentinel that has restarted since counts from then.
    return Absence(
        max(row.silent + number(watch.options, "down-after-milliseconds") for watch, row in rows) / 1000, failed
    )


def _primary_address(
    state: State,
    members: Mapping[Seat, Member],
    primaries: list[Seat],
    followed: Mapping[Seat, Address | None],
    addresses: Mapping[Seat, Address],
) -> Address | None:
    """The one that the Sentinels name after the latest failover; else a running one; else that of the newest copy."""
    running = [
        addresses[seat] for seat in primaries if members[seat].running and seat in addresses and not seat.leaving
    ]
    if state.watches:
        named = max(state.watches.values(), key=lambda watch: watch.epoch).primary
        if named in running or not running:
            return named
    if running:
        return running[0]
    claims = {seat: addresses.get(seat) if seat in primaries else followed[seat] for seat in members}
    copies = {seat: member.position for seat, member in members.items() if member.position and claims[seat]}
    replicas = {addresses.get(seat) for seat in copies if seat not in primaries}
    ranks = {}
    for seat, position in copies.items():
        # A replica that has missed a failover names a replica. A rewrite may have made its files the latest.
        is_contradicted = position.is_upper_bound and bool(primaries) and claims[seat] in replicas
        ranks[seat] = (not seat.leaving, not is_contradicted, position.written)
    newest = max(ranks, key=ranks.__getitem__, default=None)
    return claims[newest] if newest is not None else None


def _followed(answer: ServerAnswer | Silence, disk: Disk) -> Address | None:
    address = answer.follows if isinstance(answer, ServerAnswer) else disk.follows
    return address if address is not None and address[1] else None


def _is_primary(answer: ServerAnswer | Silence, disk: Disk) -> bool:
    return answer.follows is None if isinstance(answer, ServerAnswer) else not disk.replica


def _is_reached(
    at: Address, state: State, members: Mapping[Seat, Member], followed: Mapping[Seat, Address | None]
) -> bool:
    """Whether a Sentinel reaches the primary. Without one, the link of a replica tells, though a minute late."""
    if watches := [watch for watch in state.watches.values() if watch.primary == at]:
        return any(not watch.doubts for watch in watches)
    return any(member.linked and followed[seat] == at for seat, member in members.items())


def _silence(at: Address, state: State) -> float:
    """Seconds since the primary last answered a Sentinel; 0 if it has answered none since that one's start."""
    known = [watch.options for watch in state.watches.values() if watch.primary == at and watch.options.get("runid")]
    replies = [options.get("last-ok-ping-reply", "") for options in known]
    return min((int(reply) / 1000 for reply in replies if reply.isdecimal()), default=0.0)


def _behind(answer: ServerAnswer | Silence, silence: float) -> float:
    if not silence or not isinstance(answer, ServerAnswer) or answer.link_age is None:
        return 0.0
    return max(0.0, answer.link_age - silence)
