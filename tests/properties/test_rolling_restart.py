"""What a plan of a rolling restart promises: it ends, what is printed is what happens, it can be interrupted.

`Stepwise.run` holds the rest: never two members of a shard down, never a primary that has a replica, never the last copy in
step, no more hosts or pods than `max_unavailable`. `test_waves.py` judges the order in larger clusters.
"""

from __future__ import annotations

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st
from tests.kit.examples import examples
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.simulation.stepwise import Stepwise
from tests.properties.plan_steps import steps_of

from shardwright.model.plan import Failover, Plan, Restart, Until
from shardwright.model.seat import Seat
from shardwright.model.slots import SLOT_COUNT
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.topology import Shard, Topology

ROUNDS = 60


@st.composite
def scenes(draw: st.DrawFn) -> tuple[Topology, Stepwise]:
    """A cluster that is whole, with data, led by anybody, of whose servers some are outdated; some old ones lag.

    On hosts, or in pods.
    """
    shards, replicas, hosts = draw(st.integers(3, 5)), draw(st.integers(0, 2)), draw(st.integers(3, 6))
    pods = draw(st.booleans())
    nodes = [
        Seat(f"h{n % hosts}:{7000 + n}", f"h{n % hosts}", f"z{n % hosts % 3}", shard=f"s{n % shards}" if pods else "")
        for n in range(shards * (1 + replicas))
    ]
    base, extra = divmod(SLOT_COUNT, shards)
    teams = tuple(Shard(f"s{n}", tuple(nodes[n::shards]), base + (n < extra)) for n in range(shards))
    topology = Topology("t", teams, spread="none", max_unavailable=draw(st.integers(1, 3)))
    world = Stepwise(topology.nodes)
    world.max_unavailable = topology.max_unavailable
    start = 0
    leads: dict[Seat, FakeServer] = {}
    for number, seat in enumerate(topology.nodes, start=1):
        world.order(seat, "CLUSTER", "SET-CONFIG-EPOCH", number)
    for shard in topology.shards:
        lead = draw(st.sampled_from(shard.members))
        world.order(lead, "CLUSTER", "ADDSLOTSRANGE", start, start + shard.quota - 1)
        world.put(lead, start)
        start += shard.quota
        leads |= {member: world.servers[lead] for member in shard.members if member != lead}
    for seat in topology.nodes[1:]:
        world.meet(seat, topology.nodes[0])
    for seat in topology.nodes:
        if outdated := draw(st.booleans()):
            world.outdate(seat)
        if seat in leads:
            if outdated and not draw(st.integers(0, 3)):
                world.order(seat, "CONFIG", "SET", "masterauth", "a password that its primary does not know")
            world.order(seat, "CLUSTER", "REPLICATE", leads[seat].id)
    world.rest()
    return topology, world


def planned(topology: Topology, world: Stepwise) -> Plan:
    made = plan(topology, world.state(topology))
    assert {hazard.code for hazard in made.hazards} <= {"restarts-without-replica", "restart-loses-keys"}
    return made


def finish(topology: Topology, world: Stepwise) -> None:
    for _ in range(ROUNDS):
        made = planned(topology, world)
        if made.empty:
            assert not world.old
            return
        world.run(made.phases[0].steps)
    raise AssertionError(f"not done after {ROUNDS} phases")


@given(scenes())
@examples(80)
def test_all_outdated_servers_restart_and_the_printed_plan_is_what_happens(scene: tuple[Topology, Stepwise]) -> None:
    topology, world = scene
    outdated = world.old
    printed = planned(topology, world)
    everything = list(printed.steps)
    while printed.phases:
        world.run(printed.phases[0].steps)
        rest = planned(topology, world)
        assert steps_of(rest) == steps_of(printed)[bool(printed.phases[0].steps) :]
        printed = rest
    assert not world.old
    assert sorted(step.node for step in everything if isinstance(step, Restart)) == sorted(outdated)


@given(scenes())
@examples(30)
def test_one_server_restarts_first_if_all_are_outdated(scene: tuple[Topology, Stepwise]) -> None:
    topology, world = scene
    for seat in topology.nodes:
        world.outdate(seat)
    printed = planned(topology, world)
    first = next(phase for phase in printed.phases if phase.steps)
    assert len(first.steps) == 1
    world.run(first.steps)
    assert steps_of(planned(topology, world)) == steps_of(printed)[1:]


@given(scenes(), st.data())
@examples(60)
def test_killed_after_any_steps_of_any_phase_it_still_ends(
    scene: tuple[Topology, Stepwise], data: st.DataObject
) -> None:
    topology, world = scene
    for phase in planned(topology, world).phases:
        if not data.draw(st.booleans()):
            break
        world.run(phase.steps)
    made = planned(topology, world)
    if not made.empty:
        steps = list(made.phases[0].steps)
        world.run(steps[: data.draw(st.integers(0, len(steps)))])
    finish(topology, world)


@given(scenes(), st.data())
@examples(40)
def test_a_failover_between_two_phases_changes_the_rest_and_nothing_else(
    scene: tuple[Topology, Stepwise], data: st.DataObject
) -> None:
    topology, world = scene
    for _ in range(data.draw(st.integers(0, 4))):
        made = planned(topology, world)
        if made.empty:
            break
        world.run(made.phases[0].steps)
    replicas = [s for s in world.servers.values() if s.myself.replica and s.copying.up and s.seat not in world.old]
    if replicas:
        heir = data.draw(st.sampled_from(replicas))
        primary = next(s.seat for s in world.servers.values() if s.id == heir.myself.primary_id)
        world.run([Failover(heir.seat, primary)])
    finish(topology, world)


@given(scenes(), st.integers(1, 3))
@examples(40)
def test_a_spare_restarts_before_it_joins_the_cluster(scene: tuple[Topology, Stepwise], more: int) -> None:
    """A spare may run with another bus port, or be of a version that can follow nobody: nothing may hang on it."""
    topology, world = scene
    size = len(topology.shards[0].members)
    fresh = [Seat(f"new:{8000 + n}", "new", zone="new") for n in range(more * size)]
    for node in fresh:
        world.cluster.add(node)
        world.outdate(node)
    shards = len(topology.shards) + more
    teams = [*(s.members for s in topology.shards), *(tuple(fresh[n * size :][:size]) for n in range(more))]
    base, extra = divmod(SLOT_COUNT, shards)
    grown = replace(topology, shards=tuple(Shard(f"s{n}", t, base + (n < extra)) for n, t in enumerate(teams)))
    made = plan(grown, world.state(grown))
    first = next(phase for phase in made.phases if phase.steps)
    assert {step.node for step in first.steps} == set(fresh)
    assert all(isinstance(step, Restart) for step in first.steps)
    assert first.until is Until.STARTED
    again = [s.node for p in made.phases if p is not first for s in p.steps if isinstance(s, Restart)]
    assert not set(fresh) & set(again)
    world.run(first.steps)
    assert steps_of(plan(grown, world.state(grown))) == steps_of(made)[1:]
