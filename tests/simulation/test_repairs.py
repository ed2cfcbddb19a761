"""Every change of a server is a step of a phase that is recorded, in stalled waits too; without repairs the plan holds."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

import pytest
from hypothesis import given
from tests.kit.examples import examples
from tests.kit.failures.transports import Wrapping
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.commands import is_effect
from tests.kit.simulation.simulations import CALM, judge, planned, servers_for
from tests.kit.simulation.strategies import Network, networks, topology
from tests.simulation.running_cluster import quick, running

from shardwright.errors import ApplyError
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Configure, Failover, Meet, Phase, PhaseKind, Step, worded
from shardwright.model.progress import ProgressEvent
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command
from shardwright.modes.cluster.commands import commands
from shardwright.modes.cluster.control.converge import Outcome, converge
from shardwright.modes.cluster.topology import Topology

Change = tuple[Seat, Command]
LOSSY = [Network(seed, (0.0002, 0.05), 0.05) for seed in (0, 1, 3, 5, 6, 7)]
"""In which a run gets through: the run that sent a MEET which is lost, as with 2 and 4, does not send it again."""
THREE = topology(3, 1)
quickly = examples(15)


class Wiretap(Wrapping):
    """A transport that writes down what changes a server."""

    def __init__(self, cluster: FakeCluster) -> None:
        super().__init__(cluster.transport())
        self.changes: list[Change] = []

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        self.changes += [(e, command) for e, batch in requests.items() for command in batch if is_effect([command])]
        return self._inner.ask(requests, timeout=timeout)


def changes_of(phases: Sequence[Phase], wire: Wiretap) -> set[Change]:
    return {(step.node, command) for phase in phases for step in phase.steps for command in commands(step, wire)}


def repairs(phases: Sequence[Phase]) -> list[Step]:
    return [step for phase in phases if phase.kind is PhaseKind.REPAIR for step in phase.steps]


def formed(
    wanted: Topology, network: Network, said: list[ProgressEvent] | None = None
) -> tuple[FakeCluster, Outcome, Wiretap]:
    cluster = servers_for(wanted, network)
    wire = Wiretap(cluster)
    hear = (said if said is not None else []).append
    return cluster, converge(wanted, RunContext(wire, cluster.clock, cluster.prober(), progress=hear)), wire


@pytest.mark.parametrize("network", LOSSY, ids=lambda network: f"seed {network.seed}")
def test_a_forming_with_lost_gossip_sends_nothing_beside_its_phases(network: Network) -> None:
    cluster, outcome, wire = formed(THREE, network)
    assert set(wire.changes) == changes_of(outcome.phases, wire)
    assert {type(step) for step in repairs(outcome.phases)} == {Meet, Configure}
    assert judge(THREE, cluster) == []


@quickly
@given(networks(loss=0.1, slowest=0.1))
def test_a_run_that_fails_knows_of_everything_that_it_sent(network: Network) -> None:
    cluster = servers_for(THREE, network)
    wire = Wiretap(cluster)
    context = RunContext(wire, cluster.clock, cluster.prober())
    ended: Outcome | ApplyError
    try:
        ended = converge(THREE, context)
    except ApplyError as error:
        ended = error
    told = ended.done if isinstance(ended, ApplyError) else worded(ended.phases)
    assert told == context.record.words
    assert set(wire.changes) == changes_of(context.record.phases, wire)


@pytest.mark.parametrize("network", [CALM, *LOSSY], ids=lambda network: f"seed {network.seed} loss {network.loss}")
def test_what_is_done_without_the_repairs_is_what_was_planned_first(network: Network) -> None:
    _, outcome, _ = formed(THREE, network)
    done = [(phase.name, frozenset(phase.steps)) for phase in planned(outcome)]
    assert done == [(phase.name, frozenset(phase.steps)) for phase in outcome.first.phases]


def test_a_shortened_node_timeout_is_restored_by_a_step() -> None:
    said: list[ProgressEvent] = []
    cluster, outcome, _ = formed(THREE, CALM, said)
    steps = [step for step in repairs(outcome.phases) if isinstance(step, Configure)]
    hastened = {step.node for step in steps if step.temporary}
    assert hastened
    assert {step.node for step in steps if not step.temporary} == hastened
    assert {step.setting for step in steps} == {"cluster-node-timeout"}
    assert {"repair gossip", "restore settings"} <= {event.detail.partition(":")[0] for event in said}
    assert {cluster[e].settings["cluster-node-timeout"] for e in hastened} == {dict(THREE.live)["cluster-node-timeout"]}


def test_after_a_failover_outdated_views_are_repaired_by_steps() -> None:
    wanted = replace(quick(THREE), even_primaries=True)
    shards = [
        replace(s, members=tuple(replace(n, zone="", rack="", host=f"h{m}") for m, n in enumerate(s.members)))
        for s in wanted.shards
    ]
    cluster = running(wanted)
    wire = Wiretap(cluster)
    outcome = converge(replace(wanted, shards=tuple(shards)), RunContext(wire, cluster.clock, cluster.prober()))
    assert [type(step) for phase in planned(outcome) for step in phase.steps] == [Failover]
    assert {type(step) for step in repairs(outcome.phases)} == {Meet}
    assert set(wire.changes) == changes_of(outcome.phases, wire)


def test_the_record_of_a_run_lists_repairs_as_such() -> None:
    _, outcome, _ = formed(THREE, LOSSY[0])
    words = outcome.record.words
    told = [word.removeprefix("repair: ") for word in words if word.startswith("repair: ")]
    assert told == [str(step) for step in repairs(outcome.phases)]
    assert len(words) - len(told) == len(outcome.first.steps)
