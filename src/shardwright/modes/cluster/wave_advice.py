"""Tells how much time waves would save a plan that restarts one host or pod after the other. Pure."""

from __future__ import annotations

from dataclasses import replace

from shardwright.members.replication.waves import hosts_or_pods
from shardwright.model.plan import Plan, Until
from shardwright.model.price import Price
from shardwright.model.wording import count, duration
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.prices import price
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.spec.model.max_unavailable import MaxUnavailable

ONE_ZONE = MaxUnavailable(percent=34)
"""With three zones of the same size, a wave may then have a whole zone."""
LEAST_SECONDS, LEAST_SHARE = 60.0, 1 / 3
"""A saving is worth a line if it is this long, and this share of the plan's time."""


def with_wave_advice(cost: Price, made: Plan, topology: Topology, state: ClusterState) -> Price:
    """`cost`, with a line about waves if they would save much. `made` is the plan for `topology` and `state`."""
    staying = [seat for seat in (*topology.nodes, *topology.spares, *topology.down) if not seat.leaving]
    size = ONE_ZONE.of(len(hosts_or_pods(staying)))
    if topology.max_unavailable > 1 or size == 1 or not _restart_phases(made):
        return cost
    in_waves = plan(replace(topology, max_unavailable=size), state)
    # All other phases are the same in both plans, so it does not matter what their data weighs.
    saving = price(made, state, {}).total.seconds - price(in_waves, state, {}).total.seconds
    if saving < max(LEAST_SECONDS, LEAST_SHARE * cost.total.seconds):
        return cost
    fields = f"max_unavailable: {ONE_ZONE}"
    if topology.nodes[0].shard:
        fields += f"  and  kubernetes.podDisruptionBudget.maxUnavailable: {size}"
    line = (
        f"waves would save about {duration(saving)}: with  {fields}  the restarts take "
        f"{count(_restart_phases(in_waves), 'turn')} instead of {_restart_phases(made)}. "
        'See "Waves" in: shardwright explain rolling'
    )
    return replace(cost, advice=(*cost.advice, line))


def _restart_phases(made: Plan) -> int:
    return sum(phase.until is Until.RESTARTED for phase in made.phases)
