"""Changes settings that differ from the topology, as far as servers can change them at runtime.

This includes temporary settings that a killed run left behind. Settings that need a restart, and settings that a server
refused to change at runtime, are left to `rolling_restart`.

A new value goes to one replica first. The other servers get it only if that one accepts it and stays healthy. In a
cluster without keys, all servers get it at once.

Before the append-only file is switched off, the server saves a new snapshot. Without it, a crash soon after would lose
all data. But with `save ""`, no snapshot is made: the server would load that old snapshot at every start.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping

from shardwright.members.settings.leftovers import leftovers, lost_defaults
from shardwright.members.settings.setting_trials import (
    persistence_steps,
    setting_phases,
    setting_steps,
    untried_settings,
)
from shardwright.model.plan import Configure, Phase, steps_of
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.plan import allow_replica_migration
from shardwright.modes.cluster.plan.form import forming_settings
from shardwright.modes.cluster.plan.slot_owners import Assignment
from shardwright.modes.cluster.spares import keeps_running, view_without_hold
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.temporary_settings import COPY_AT_ONCE


def settings_phases(
    topology: Topology,
    state: ClusterState,
    assignment: Assignment,
    before: Iterable[Phase | None],
    spares: Mapping[Seat, NodeView],
) -> tuple[Phase, ...]:
    """Change every setting that differs, and restore the settings that the phases `before` change temporarily.

    The `spares` get the settings, too, but try none: they have no data to try them on. Spares outside the cluster get
    only their `persistence_steps`.
    """
    earlier = {step for step in steps_of(before) if isinstance(step, Configure)}
    borrowed = {(step.node, step.setting) for step in earlier if step.temporary}
    views = {node: state.nodes[node].view for node in topology.nodes}
    views |= {seat: view_without_hold(topology, view) for seat, view in spares.items()}
    differs: list[Configure] = []
    for seat, view in views.items():
        for step in setting_steps(seat, view, _wanted(topology, state, view)):
            if step not in earlier and step.setting not in topology.resize.waiting:
                differs.append(step)
    asked = [node for node in topology.nodes if node not in topology.left_out]
    untried = untried_settings(differs, {node: views[node] for node in asked})
    # Runs set this delay to 0 for first syncs. Its return can't make a server fail, so no server is watched for it.
    untried -= {step.pair for step in differs if _ends_copy_at_once(step, views[step.node])}
    doubted = {pair for pair in untried if pair[0] in {name for _, name in state.refused}}
    steps = [s for s in differs if (s.node, s.setting) not in borrowed | state.refused and s.pair not in doubted]
    wanted = dict((*topology.settings, *topology.live))
    borrowed = {(node, name) for node, name in borrowed if node in views}
    back = tuple(Configure(node, name, wanted[name]) for node, name in sorted(borrowed) if name in wanted)
    primaries = {assignment.primary_of(shard) for shard in topology.shards}
    outside = _other_running_spares(topology, state, spares)
    persistence: list[Configure] = []
    for seat, view in outside.items():
        persistence += persistence_steps(seat, view, _wanted(topology, state, view))
    memory = {seat: view.memory_used for seat, view in (views | outside).items()}
    return setting_phases(steps, untried - doubted, {*primaries, *spares}, memory, (*back, *persistence))


def _other_running_spares(topology: Topology, state: ClusterState, members: Container[Seat]) -> dict[Seat, NodeView]:
    """The spares that run at the end of the plan, but are not among these `members`."""
    views = {**state.views, **state.resting}
    running = [seat for seat in topology.spares if seat in views and keeps_running(seat, topology, state)]
    return {seat: views[seat] for seat in running if seat not in members}


def _ends_copy_at_once(step: Configure, view: NodeView) -> bool:
    return step.setting == COPY_AT_ONCE.name and view.settings.get(step.setting) == COPY_AT_ONCE.value


def _wanted(topology: Topology, state: ClusterState, node: NodeView) -> dict[str, str]:
    """The settings that the server should have.

    If this run leaves the server's configuration file as it is, these are only temporary settings that an earlier run
    did not restore. Any other change would be lost at the next restart. The settings for forming a cluster are always
    set together, so if the server has only some of these values, they are its own.
    """
    wanted = settings_on(topology, node.seat.host)
    defaults = lost_defaults(topology, node.settings)
    if node.seat not in topology.left_out:
        return {**wanted, **defaults, **state.own_settings.get(node.seat, {})}
    now = node.settings
    forming = {row.name: value for row, value in forming_settings(topology).items()}
    lent = forming if all(now.get(n) == value for n, value in forming.items()) else {}
    lent |= {name: now[name] for name in (allow_replica_migration.SETTING,) if name in now}
    lent |= dict(row.pair for row in leftovers(topology, now, sharded=True))
    return defaults | {n: v for n, v in wanted.items() if n in lent and now.get(n) == lent[n]}
