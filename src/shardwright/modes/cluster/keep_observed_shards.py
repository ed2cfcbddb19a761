"""`keep_observed_shards`: fits the topology to the running cluster, so that as little data as possible moves.

`place` chooses the members of each shard without looking at running servers. If a cluster has grown, has failed over or
was created by another tool, following `place` exactly would swap replicas and copy data for nothing. So the members of
an existing shard stay together if the spec allows it (number, size, domains), and only missing members are added. If no
free node has a domain of its own in a shard that lacks a member, replicas of other shards change places. They also do if
a new shard would be in one zone.

For a new cluster, or one that already matches `place`, the topology does not change.

This module also chooses the spares: of the nodes that are not leaving, those that the cluster needs least. Which
servers these are depends on the cluster's past, so `place` may have given a shard to a spare that is stopped.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import product

from shardwright.model.seat import Seat
from shardwright.modes.cluster.living_members import living_topology
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.survivors import after_promotions
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.modes.cluster.two_zones import is_in_one_zone, mix_zones

CHANGES = 4
"""Maximum number of replicas that change places to make room for one node."""

Teams = dict[str, list[Seat]]
"""The members that each shard has so far, by the shard's name. The primary comes first."""

Fits = Callable[[Seat, Sequence[Seat]], bool]
"""Whether a node may be in a shard with these other members."""


def keep_observed_shards(topology: Topology, state: ClusterState) -> Topology:
    """Return the topology with the members of existing shards kept together.

    Hosts, quotas and the number of shards stay the same.

    Each primary with slots keeps a shard. If there are more such primaries than shards, those with the most slots keep
    one. The others become members or spares and are drained. A shard without a primary gets an idle node, if there is
    one. If the platform has fixed the shards, the topology does not change. While members are down, see
    `living_topology`.
    """
    fitted = _fitted(topology, state)
    return living_topology(fitted, state) if topology.down else fitted


def _fitted(topology: Topology, state: ClusterState) -> Topology:
    if any(seat.shard for seat in topology.nodes):
        return topology
    state = after_promotions(state)
    members = [s for s in topology.spares if not s.leaving and _may_join_shard(s, topology, state)]
    stopped = _stopped_outside(state).intersection(topology.nodes)
    if not stopped:
        return _fitted_to([*topology.nodes, *members], topology, state)
    # A stopped spare must not take the place of a member, not even of one that is down.
    down = {*state.absent, *topology.down} - _stopped_outside(state)
    members += [seat for seat in topology.spares if seat in down and not seat.leaving]
    pool = [seat for seat in (*topology.nodes, *members) if seat not in stopped]
    if len(pool) >= len(topology.nodes):
        fitted = _fitted_to(pool, topology, state)
        if _is_spread(fitted):
            return fitted
    return _fitted_to([*topology.nodes, *members], topology, state)


def with_fitted_silences(topology: Topology, state: ClusterState) -> ClusterState:
    """The state in which a stopped spare is `absent` and a member is in `silences`, whatever `place` has made of them."""
    if not state.silences or not any(seat.stays_as_spare for seat in topology.spares):
        return state
    nodes = set(_fitted(topology, state).nodes)
    in_shards = {(stranger.address, stranger.port) for stranger in state.strangers if not stranger.may_be_spare}
    silences, absent = {}, {}
    for seat, silence in sorted({**state.silences, **state.absent}.items()):
        is_in_shard = seat in state.silences and (silence.address, silence.port) in in_shards
        if seat in nodes or is_in_shard:
            silences[seat] = silence
        else:
            absent[seat] = silence
    return replace(state, silences=silences, absent=absent)


def _stopped_outside(state: ClusterState) -> set[Seat]:
    """The silent seats at whose addresses no node lists a member."""
    listed = {(stranger.address, stranger.port) for stranger in state.strangers}
    silences = {**state.silences, **state.absent}
    return {seat for seat, silence in silences.items() if (silence.address, silence.port) not in listed}


def _is_spread(topology: Topology) -> bool:
    """Whether no shard shares a domain that `spread` keeps apart, or has all its members in one of several zones."""
    has_zones = len({seat.zone for seat in (*topology.nodes, *topology.spares) if not seat.leaving}) > 1
    for shard in topology.shards:
        if len({_domain(seat, topology.spread) for seat in shard.members}) < len(shard.members):
            return False
        if has_zones and topology.moves_replicas and len(shard.members) > 1 and is_in_one_zone(shard.members):
            return False
    return True


def _fitted_to(pool: Sequence[Seat], topology: Topology, state: ClusterState) -> Topology:
    """The topology whose shards have servers of `pool`."""
    leaders = _leading(pool, len(topology.shards), state)
    if not leaders:
        return topology
    free = [*_free(pool, _teams(topology, leaders, pool, state))]
    while len(leaders) < len(topology.shards):
        leaders.append(_newcomer(topology, leaders, free, state))
        free.remove(leaders[-1])
    teams = _teams(topology, leaders, pool, state)
    _complete(topology, pool, teams, state)
    if late := _joining_late(teams, state):
        # A new plan finds the other members in their shards. So choose the places of these as that plan will.
        teams = {name: [seat for seat in team if seat not in late] for name, team in teams.items()}
        _complete(topology, pool, teams, state)
    taken = {node for team in teams.values() for node in team}
    shards = tuple(replace(s, members=tuple(teams[s.name])) for s in topology.shards)
    return replace(
        topology,
        shards=shards,
        spares=tuple(n for n in (*topology.nodes, *topology.spares) if n not in taken),
    )


def _complete(topology: Topology, pool: Sequence[Seat], teams: Teams, state: ClusterState) -> None:
    """Add the missing members, and give each shard two zones if possible."""
    leaders = {team[0] for team in teams.values()}
    kept = {node for team in teams.values() for node in team}
    _fill(topology, pool, teams, kept)
    # A replica that changes its shard takes a full copy, so it does that only on request, or for a new shard.
    mix_zones([*teams.values()], [*_free(pool, teams)], leaders if topology.moves_replicas else kept)
    owners = {seat for seat, node in state.nodes.items() if node.slots}
    # The successor of a drained primary is no new shard. And no shard may trade its replica for a server that is down.
    if owners <= leaders and not topology.down:
        new_teams = [team for team in teams.values() if team[0] not in owners]
        mix_zones([*teams.values()], [*_free(pool, teams)], leaders, only_for=new_teams)


def _joining_late(teams: Teams, state: ClusterState) -> set[Seat]:
    """The members that join their shards only after slots have moved: nodes that are drained, and their replicas."""
    leaders = {team[0] for team in teams.values()}
    drained = {node.id for seat, node in state.nodes.items() if node.slots and seat not in leaders}
    replicas = [seat for team in teams.values() for seat in team[1:]]
    return {seat for seat in replicas if seat in state.nodes and state.data_of(seat) in drained}


def _may_join_shard(spare: Seat, topology: Topology, state: ClusterState) -> bool:
    """Whether a shard may take this spare.

    An idle one counts, or a shard would lose the spare that it was given as soon as that is drained. But a spare that
    only redirects clients must not take the place of a member that is down.
    """
    node = state.nodes.get(spare)
    if node is None:
        return False
    if not node.idle or state.replicas_of(node):
        return True
    silent_members = state.absent.keys() - _stopped_outside(state)
    return not (state.silences or silent_members or topology.down)


def _leading(pool: Iterable[Seat], shards: int, state: ClusterState) -> list[Seat]:
    """The primaries with slots, in the pool's order: at most `shards`, those with the most slots."""
    seen = [(node, state.nodes[node]) for node in pool if node in state.nodes]
    owning = [(node, len(s.slots)) for node, s in seen if s.role is Role.PRIMARY and s.slots]
    fullest = sorted(owning, key=lambda pair: -pair[1])[:shards]
    chosen = {node for node, _ in fullest}
    return [node for node, _ in owning if node in chosen]


def _teams(topology: Topology, leaders: Iterable[Seat], pool: Sequence[Seat], state: ClusterState) -> Teams:
    """For each shard, its primary and the current replicas that may stay."""
    chosen = set(leaders)
    leads = _shards_of(topology, [node for node in pool if node in chosen])
    return {s.name: _kept(s, pool, state, leads[s.name], topology.spread) for s in topology.shards if s.name in leads}


def _shards_of(topology: Topology, leaders: list[Seat]) -> dict[str, Seat]:
    """Choose a shard for each primary: first the shard that lists it as a member, otherwise the next free one.

    It does not matter whether the primary owns slots yet. Otherwise, shards would change their names and members as
    soon as slots have moved to a new primary.
    """
    home = {node: shard.name for shard in topology.shards for node in shard.members}
    leads: dict[str, Seat] = {}
    rest: list[Seat] = []
    for leader in leaders:
        name = home.get(leader)
        if name is None or name in leads:
            rest.append(leader)
        else:
            leads[name] = leader
    free = [shard.name for shard in topology.shards if shard.name not in leads]
    return leads | dict(zip(free, rest, strict=False))


def _kept(shard: Shard, pool: Iterable[Seat], state: ClusterState, leader: Seat, spread: str) -> list[Seat]:
    """The primary and its current replicas that may stay: not more than the shard's size, and no two in one domain.

    Of too many replicas, it prefers those in another zone, rack or host, and then those in the primary zone.
    """
    primary = state.nodes.get(leader)
    replicas = [node for node in pool if _follows(state.nodes.get(node), primary)]
    team = [leader]

    def strain(node: Seat) -> tuple[bool, ...]:
        shared_domains = [not _apart(node, team, level) for level in ("zone", "rack", "host")]
        return *shared_domains, not node.in_primary_zone

    while len(team) < len(shard.members):
        candidates = [node for node in replicas if node not in team and _apart(node, team, spread)]
        if not candidates:
            break
        team.append(min(candidates, key=strain))
    return [leader, *(node for node in replicas if node in team)]


def _follows(node: NodeState | None, primary: NodeState | None) -> bool:
    return node is not None and primary is not None and node.role is Role.REPLICA and node.primary_id == primary.id


def _newcomer(topology: Topology, leaders: Iterable[Seat], free: Iterable[Seat], state: ClusterState) -> Seat:
    """Choose the primary of one more shard.

    Idle nodes come first, then members of a shard without a primary, then nodes in the primary zone, then those in zones
    and on hosts with the fewest primaries.
    """
    leading = set(leaders)
    homes = {seat for s in topology.shards if leading.isdisjoint(s.members) for seat in s.members}

    def strain(node: Seat) -> tuple[bool, bool, bool, int, int]:
        seen = state.nodes.get(node)
        idle = seen is not None and seen.role is Role.PRIMARY and not seen.slots
        zone, host = (sum(getattr(lead, at) == getattr(node, at) for lead in leaders) for at in ("zone", "host"))
        return not idle, node not in homes, not node.in_primary_zone, zone, host

    return min(free, key=strain)


def _fill(topology: Topology, pool: Iterable[Seat], teams: Teams, kept: Collection[Seat]) -> None:
    """Fill every shard to its size.

    It first uses the shard's own members by `place`, then free nodes in other domains. Then replicas of other shards
    change places: those that it has just added, and only if that is not enough, the `kept` ones. At last, it uses any
    free node.
    """
    pool = list(pool)
    available = set(pool)
    for members, spread in ((None, topology.spread), (pool, topology.spread), (pool, "none")):
        if spread != topology.spread:
            _make_room(topology, pool, teams, fixed=kept)
            _make_room(topology, pool, teams, fixed=())
        for shard in topology.shards:
            team = teams[shard.name]
            for node in [*_free(shard.members if members is None else members, teams)]:
                if node in available and len(team) < len(shard.members) and _apart(node, team, spread):
                    team.append(node)


def _make_room(topology: Topology, pool: Iterable[Seat], teams: Teams, fixed: Collection[Seat]) -> None:
    """Settle free nodes with few changes. Of equally many, prefer those that leave no shard in one zone."""
    sizes = {shard.name: len(shard.members) for shard in topology.shards}

    def is_apart(node: Seat, others: Sequence[Seat]) -> bool:
        return _apart(node, others, topology.spread)

    def is_in_two_zones(node: Seat, others: Sequence[Seat]) -> bool:
        return is_apart(node, others) and not is_in_one_zone([node, *others])

    for changes, fits in product(range(1, CHANGES + 1), (is_in_two_zones, is_apart)):
        for node in [*_free(pool, teams)]:
            if all(len(team) >= sizes[name] for name, team in teams.items()):
                return
            _settle(node, sizes, teams, fits, {node, *fixed}, changes)


def _settle(node: Seat, sizes: Mapping[str, int], teams: Teams, fits: Fits, moved: set[Seat], changes: int) -> bool:
    """Find a place for `node` in a shard that it `fits`.

    If there is none, it takes the place of a replica that finds another one (an augmenting path). If that fails,
    nothing changes.
    """
    for name, team in teams.items():
        if len(team) < sizes[name] and fits(node, team):
            team.append(node)
            return True
    if not changes:
        return False
    for team in teams.values():
        for at, member in enumerate(team[1:], start=1):
            if member in moved or not fits(node, [*team[:at], *team[at + 1 :]]):
                continue
            moved.add(member)
            team[at] = node
            if _settle(member, sizes, teams, fits, moved, changes - 1):
                return True
            team[at] = member
    return False


def _free(pool: Iterable[Seat], teams: Mapping[str, list[Seat]]) -> Iterator[Seat]:
    taken: set[Seat] = {node for team in teams.values() for node in team}
    for node in pool:
        if node not in taken:
            yield node


def _apart(node: Seat, members: Iterable[Seat], spread: str) -> bool:
    return spread == "none" or all(_domain(node, spread) != _domain(m, spread) for m in members)


def _domain(node: Seat, spread: str) -> tuple[str, ...]:
    return {"host": (node.host,), "rack": (node.zone, node.rack), "zone": (node.zone,)}.get(spread, (node.name,))
