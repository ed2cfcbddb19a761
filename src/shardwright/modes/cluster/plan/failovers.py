"""Plans failovers if primaries are outside `primary_zone`, or if one failure domain has half of the primaries or more.

With `even_primaries`, it spreads them evenly. The `asked_primaries` take over first, and keep their role: only the
primaries of other shards move for those rules.

Otherwise, any member may be the primary of its shard. But if a domain with half of the primaries is lost, the rest has
no majority to elect new ones.

Each step is a manual failover to a replica that is linked and up to date. It blocks writes to its shard for some
milliseconds and loses no data. It is planned only if the cluster is whole. A rolling restart changes primaries, too, so
the failovers are planned from the primaries after the restart. Otherwise they could move a primary to a server that
must still restart.

Each phase has one failover: replicas that ask for votes at the same time take votes from each other. And if the cluster
does not become whole after one failover, the next one must not start.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from shardwright.errors import OptionError
from shardwright.members.replication.clocks import expires_early
from shardwright.members.replication.older_replicas import newer_members
from shardwright.members.replication.recopy import without_index
from shardwright.members.replication.zones import in_primary_zone
from shardwright.model.plan import Failover, Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.modes.cluster.domain_losses import failovers_for_majority
from shardwright.modes.cluster.election_times import failover_limit
from shardwright.modes.cluster.even_primaries import even_failovers
from shardwright.modes.cluster.plan.form import copy_seconds
from shardwright.modes.cluster.plan.rolling_restart import RollingRestart
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Shard, Topology


def failover_phases(topology: Topology, state: ClusterState, rolled: RollingRestart) -> tuple[Phase, ...]:
    """The failovers that the module describes; empty if none is needed or possible.

    Raises:
        OptionError: ``primary-unknown``, ``primaries-several``.
    """
    asked = _asked_by_shard(topology)
    steps = [Failover(seat, rolled.leading[name]) for name, seat in asked.items() if seat != rolled.leading[name]]
    phases = []
    if not rolled.phases and any(_is_catching_up(step, state) for step in steps):
        phases.append(Phase("wait for all nodes", (), Until.READY, 60.0 + len(state.nodes) + copy_seconds(state)))

    leading = {**rolled.leading, **asked}
    able = {**_able_replicas(topology, state, rolled), **{name: [] for name in asked}}
    # With a stranded replica, the cluster will not be whole.
    if not state.stranded.keys() - state.upgraded:
        for choose in (even_failovers,) if topology.even_primaries else (_failovers_into_zone, failovers_for_majority):
            for name, node in choose(topology, leading, able):
                steps.append(Failover(node, leading[name]))
                leading[name] = node
    phases += [Phase("fail over", (step,), Until.FAILED_OVER, failover_limit(topology)) for step in steps]
    return tuple(phases)


def _asked_by_shard(topology: Topology) -> dict[str, Seat]:
    if outside := topology.asked_primaries.difference(topology.nodes):
        seat = min(outside)
        why = "it is down" if seat in topology.down else "it is in no shard"
        hint = f"one of: {listed(topology.nodes, most=12)}"
        raise OptionError("primary-unknown", f"{seat} can't become a primary: {why}", hint=hint)
    asked = {}
    for shard in topology.shards:
        members = sorted(topology.asked_primaries.intersection(shard.members))
        if len(members) > 1:
            text = f"{' and '.join(map(str, members))} are members of {shard.name}, which has only one primary"
            raise OptionError("primaries-several", text, hint="name only one of them")
        if members:
            asked[shard.name] = members[0]
    return asked


def _is_catching_up(step: Failover, state: ClusterState) -> bool:
    """Whether the successor is a replica without a working link. For one that has yet to join, an earlier phase waits."""
    node = state.nodes[step.node]
    follows = node.primary_id == state.nodes[step.primary].id
    return follows and (not node.view.primary_link_up or node.view.syncing)


def _able_replicas(topology: Topology, state: ClusterState, rolled: RollingRestart) -> dict[str, list[Seat]]:
    """The members that may take over for a better spread, by the name of their shard."""
    able, views = {}, state.views
    # A run plans for replicas that have yet to join once they are linked. An estimate can't wait for that.
    all_are_ready = bool(rolled.phases) or any(view.is_expected for view in views.values())
    for shard in topology.shards:
        primary = rolled.leading[shard.name]
        ready = shard.members if all_are_ready else _ready_replicas(shard, state, primary)
        unfit = {primary, *newer_members(shard.members, views, state.upgraded), *without_index(state.differing)}
        # A better spread is not worth keys that expire early.
        on_time = [seat for seat in ready if not expires_early(views[seat], views[primary])]
        able[shard.name] = [seat for seat in on_time if seat not in unfit]
    return able


def _failovers_into_zone(
    topology: Topology, leading: Mapping[str, Seat], able: Mapping[str, Sequence[Seat]]
) -> tuple[tuple[str, Seat], ...]:
    """Spread the primaries that are outside the primary zone evenly within it. The others stay."""
    heirs = {name: in_primary_zone(able[name]) for name, primary in leading.items() if not primary.in_primary_zone}
    return even_failovers(topology, leading, heirs) if any(heirs.values()) else ()


def _ready_replicas(shard: Shard, state: ClusterState, primary: Seat) -> list[Seat]:
    """Replicas of the primary that are linked and not copying. Members that are not its replicas yet do not count."""
    primary_id = state.nodes[primary].id
    seen = [(node, state.nodes[node]) for node in shard.members if node != primary and not node.cordoned]
    return [n for n, s in seen if s.primary_id == primary_id and s.view.primary_link_up and not s.view.syncing]
