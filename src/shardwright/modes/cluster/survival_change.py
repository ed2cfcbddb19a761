"""Compares the losses that the running cluster survives with those that the wanted one would. Pure.

Both sides get their best primaries. So failovers, drains and repairs make no difference, and only an edit does.
"""

from collections.abc import Sequence
from dataclasses import replace

from shardwright.members.replication.failure_levels import spread_levels
from shardwright.members.replication.zones import as_deployed, primary_zone
from shardwright.model.placement import SurvivalChange, survived_levels
from shardwright.model.seat import Seat
from shardwright.model.slots import SLOT_COUNT
from shardwright.modes.cluster.domain_losses import owner_count
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.plan.reshard import TOLERANCE
from shardwright.modes.cluster.planned_placement import planned_losses
from shardwright.modes.cluster.preferred_primaries import choose_primaries
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Shard, Topology


def survival_change(topology: Topology, state: ClusterState) -> SurvivalChange:
    """See `Mode.survival_change`. In `state`, the new servers run already."""
    teams = _running_shards(state)
    if not teams:
        return SurvivalChange(tuple(planned_losses(topology)))
    is_edit, has_begun = _is_edit(topology, state, teams), _has_begun(topology, state)
    # What the cluster was like before that member went down, or before the interrupted run, is not known.
    if has_begun or not _is_whole(topology, state, teams):
        before = spread_levels(topology) if is_edit else frozenset()
        return SurvivalChange(tuple(planned_losses(topology)), before, is_edit and not has_begun)

    wanted = keep_observed_shards(topology, state)
    if primary_zone(topology):  # the deploy moves the primaries there
        wanted = _with_shards(wanted, choose_primaries([shard.members for shard in wanted.shards]))
    running = _with_shards(topology, teams)
    # Neither a new setting nor one that somebody has made by hand may hide what the members allow.
    settings = tuple(state.views[teams[0][0]].settings.items())
    losses = (*planned_losses(running), *planned_losses(replace(running, live=settings, settings=settings)))
    return SurvivalChange(
        tuple(planned_losses(wanted)), survived_levels(losses), is_edit, is_whole=True, knows_domains=True
    )


def _running_shards(state: ClusterState) -> list[list[Seat]]:
    """The members of each shard whose primary answers, that one first."""
    teams = []
    for node in state.nodes.values():
        if node.slots:
            teams.append([as_deployed(view.seat, view.settings) for view in (node.view, *state.replicas_of(node))])
    return teams


def _with_shards(topology: Topology, teams: Sequence[Sequence[Seat]]) -> Topology:
    return replace(topology, shards=tuple(Shard(str(team[0]), tuple(team), 0) for team in teams))


def _is_edit(topology: Topology, state: ClusterState, teams: Sequence[Sequence[Seat]]) -> bool:
    if owner_count(state) != len(topology.shards) or max(map(len, teams)) > len(topology.shards[0].members):
        return True
    zones = {seat: seat.zone for seat in (*topology.nodes, *topology.spares) if not seat.leaving}
    for team in teams:
        if any(seat.zone != zones.get(seat) for seat in team):  # it leaves, or gets another zone
            return True
    # A lost member's host has left cluster.yml. Nobody has asked skipped members, so their addresses are unknown.
    silences = {**state.silences, **state.absent}
    ours = {silence.address for seat, silence in silences.items() if not seat.leaving}
    lost = {stranger.address for stranger in state.strangers if stranger.address and not stranger.is_running_spare}
    return not topology.down and not lost <= ours


def _has_begun(topology: Topology, state: ClusterState) -> bool:
    """Whether an earlier run has formed a new shard, or has taken slots from one that goes."""
    if state.open_slots or any(not state.nodes[primary].slots for primary in state.followed.values()):
        return True
    counts = [len(node.slots) for node in state.nodes.values() if node.slots]
    counts += [len(stranger.slots) for stranger in state.strangers if stranger.slots]
    return len(counts) > len(topology.shards) and min(counts) < (1 - TOLERANCE) * SLOT_COUNT / len(counts)


def _is_whole(topology: Topology, state: ClusterState, teams: Sequence[Sequence[Seat]]) -> bool:
    has_lost_members = any(not stranger.is_running_spare for stranger in state.strangers)
    return not (topology.down or state.silences or has_lost_members) and len({*map(len, teams)}) == 1
