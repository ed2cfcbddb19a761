"""Decides in which order hosts go down for maintenance, and who takes over their primaries. Pure; for both modes.

Hosts with the fewest primaries go first. So replicas get a new engine before their primaries, and most shards fail over
only once. No primary hands over to an older series: that replica may have missed commands that it does not know.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from shardwright.engines.snapshot_formats import readers_of_engine, reads_from
from shardwright.engines.version import Version
from shardwright.errors import PlanError
from shardwright.members.replication.clocks import clock_hazards, expires_early
from shardwright.members.replication.downtime import hazards_without_successor
from shardwright.members.replication.hand_over import Candidate, successor
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.stranded_replicas import stranded_error, stranded_replicas
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Failover, Hazard
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.server.limits import replicas_to_write


@dataclass(frozen=True, slots=True)
class Member:
    """One server of a shard. `offset` is its replication offset, `memory` the bytes that it uses.

    `lacks_index`: whether it is known to lack a search index of its primary. See `with_lacking_indexes`.
    """

    seat: Seat
    view: ObservedServer
    offset: int
    memory: int
    lacks_index: bool = False

    @property
    def version(self) -> Version:
        """The version that it runs."""
        return Version.parse(self.view.version)


@dataclass(frozen=True, slots=True)
class Group:
    """The servers that have the same data: a shard of a cluster, or all servers of the other modes."""

    name: str
    primary: Member
    replicas: tuple[Member, ...]

    @property
    def members(self) -> tuple[Member, ...]:
        """The primary and its replicas."""
        return self.primary, *self.replicas

    @property
    def views(self) -> dict[Seat, ObservedServer]:
        """What each member reports."""
        return {member.seat: member.view for member in self.members}

    @property
    def stranded(self) -> dict[Seat, Seat]:
        """The replicas that have no link and can't read the snapshots of the primary, each with that primary."""
        return stranded_replicas({member.seat: self.primary.seat for member in self.replicas}, self.views)

    def beyond(self, host: str) -> list[Member]:
        """The members that stay up while this host is down."""
        return [member for member in self.members if member.seat.host != host]


def with_lacking_indexes(groups: Sequence[Group], seats: Collection[Seat]) -> list[Group]:
    """The groups, in which these replicas lack a search index. They take over only if no other replica can."""
    marked = []
    for group in groups:
        replicas = tuple(replace(member, lacks_index=member.seat in seats) for member in group.replicas)
        marked.append(replace(group, replicas=replicas))
    return marked


def stranded_hosts(groups: Sequence[Group]) -> set[str]:
    """The hosts with a stranded replica."""
    return {seat.host for group in groups for seat in group.stranded}


def require_stranded_first(groups: Sequence[Group], hosts: Collection[str]) -> None:
    """Refuse to take down one of `hosts` that has no stranded replica, while another host keeps one.

    Raises:
        PlanError: ``engine-older``.
    """
    urgent = stranded_hosts(groups)
    others = [host for host in hosts if host not in urgent]
    if not others or urgent.issubset(hosts):
        return
    stranded: dict[Seat, Seat] = {}
    views: dict[Seat, ObservedServer] = {}
    for group in groups:
        stranded |= group.stranded
        views |= group.views
    raise stranded_error(f"{others[0]} can't go down now", stranded, views)


def next_host(groups: Sequence[Group], waiting: Sequence[str]) -> str:
    """Which of the `waiting` hosts goes down next. Those with stranded replicas come first."""
    urgent = stranded_hosts(groups)

    def rank(host: str) -> tuple[bool, bool, int]:
        led = [group for group in groups if group.primary.seat.host == host]
        stuck = any(group.beyond(host) and not _candidates(group, host) for group in led)
        return host not in urgent, stuck, len(led)

    return min(waiting, key=rank)


def handovers(groups: Sequence[Group], host: str, waiting: Collection[str]) -> list[Failover]:
    """The failovers that leave `host` without primaries, except those that have no replica on another host.

    The oldest series takes over, so that the other replicas can still copy their primary. Then come the primary zone,
    hosts that are not `waiting` for their own turn, then zones and hosts with few primaries.

    Raises:
        PlanError: ``handover-to-older``.
    """
    leading = [group.primary.seat for group in groups]
    zones, hosts = Counter(seat.zone for seat in leading), Counter(seat.host for seat in leading)
    steps = []
    for group in groups:
        if group.primary.seat.host != host or not group.beyond(host):
            continue
        ranks = {
            member.seat: (
                member.version < group.primary.version,
                member.version.series,
                not member.seat.in_primary_zone,
                member.seat.host in waiting,
                zones[member.seat.zone],
                hosts[member.seat.host],
            )
            for member in group.replicas
        }
        best = successor(_candidates(group, host), ranks.__getitem__)
        if best is None:
            raise _only_older(group, host)
        zones[best.seat.zone] += 1
        hosts[best.seat.host] += 1
        steps.append(Failover(best.seat, group.primary.seat))
    return steps


def _candidates(group: Group, host: str) -> list[Candidate]:
    candidates = []
    for member in group.beyond(host):
        candidate = Candidate.of(member.seat, member.view, group.primary.view)
        if not candidate.older:
            candidates.append(replace(candidate, lacks_index=member.lacks_index))
    return candidates


def _only_older(group: Group, host: str) -> PlanError:
    primary, replica = group.primary, group.beyond(host)[0]
    text = (
        f"{primary.seat} runs {primary.view.product} {primary.version}, and its replica {replica.seat} only "
        f"{replica.version}; wanted a replica of the same series or a newer one, to take over"
    )
    return PlanError(
        "handover-to-older", text, hint=f"upgrade {replica.seat.host} first, then run the same command again"
    )


def safe_successors(group: Group) -> list[Seat]:
    """The replicas that may take over for the sake of balance.

    None is older than the primary, or newer than another member. On none would keys expire early, and none lacks
    a search index.
    """
    oldest = min(member.version.series for member in group.members)
    current = [member for member in group.replicas if member.version >= group.primary.version]
    on_time = [member for member in current if not expires_early(member.view, group.primary.view)]
    return [member.seat for member in on_time if member.version.series == oldest and not member.lacks_index]


def handover_hazards(groups: Sequence[Group], steps: Sequence[Failover]) -> list[Hazard]:
    """The hazards of those failovers that go to a replica whose clock is ahead."""
    return clock_hazards(steps, {seat: view for group in groups for seat, view in group.views.items()})


def after(groups: Sequence[Group], steps: Sequence[Failover]) -> list[Group]:
    """The groups as they will be after these failovers."""
    heirs = {step.node for step in steps}
    changed = []
    for group in groups:
        primary = next((member for member in group.replicas if member.seat in heirs), group.primary)
        replicas = tuple(member for member in group.members if member is not primary)
        changed.append(replace(group, primary=primary, replicas=replicas))
    return changed


def downtime_hazards(groups: Sequence[Group], host: str) -> Iterator[Hazard]:
    """What clients and data suffer while this host is down, after all its handovers."""
    for group in groups:
        staying, view = group.beyond(host), group.primary.view
        # A stranded replica is of no use to its primary, so nobody misses it.
        if all(member.seat.host != host or member.seat in group.stranded for member in group.members):
            continue
        needed = replicas_to_write(view.settings)
        if not staying:
            primary = group.primary.seat
            yield from hazards_without_successor(
                group.name,
                view,
                outage=f"{primary} has no replica on another host: it serves no client while {host} is down",
                key_loss=f"{primary} keeps nothing on disk: a reboot deletes its {count(view.keys, 'key')}",
            )
        elif len(staying) - 1 < needed:
            text = (
                f"{group.name} refuses writes (NOREPLICAS) while {host} is down: it then has "
                f"{count(len(staying) - 1, 'replica')}, and min-replicas-to-write is {needed}"
            )
            yield Hazard(HazardKind.PAUSES_WRITES, group.name, text)


def require_readable(groups: Sequence[Group], host: str, product: str, version: Version) -> None:
    """Refuse to restart the replicas of `host` with an engine that could not copy their primaries.

    Raises:
        PlanError: ``engine-older``.
    """
    for group in groups:
        primary = group.primary
        engine = primary.view.product, primary.version
        is_there = any(member.seat.host == host for member in group.replicas)
        if is_there and not reads_from(product, version, *engine):
            text = (
                f"{host} has {product} {version}, and could not copy {primary.seat}, which runs "
                f"{primary.view.product} {primary.version}; wanted {readers_of_engine(*engine)}"
            )
            hint = "upgrade the engine there (a hold, lock or pin may keep it back); then run the same command again"
            raise PlanError("engine-older", text, hint=hint)
