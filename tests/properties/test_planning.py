"""What `plan` promises, from any half-done start: it ends, what is printed is what happens, and nothing is lost."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from functools import cache

from hypothesis import assume, given
from hypothesis import strategies as st
from tests.kit.examples import examples
from tests.kit.simulation.stepwise import Stepwise
from tests.properties.plan_steps import steps_of

from shardwright.errors import PlanError
from shardwright.model.endpoint import NodeId
from shardwright.model.plan import AddSlots, Plan
from shardwright.model.report import Severity
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.model.slots import SLOT_COUNT, SlotSet
from shardwright.model.wire import Silence
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observation import Health, Observation, Role
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.modes.cluster.verify import verify

ROUNDS = 12


@st.composite
def topologies(draw: st.DrawFn) -> Topology:
    """On hosts, or in pods, whose shards are fixed."""
    shards, replicas, pods = draw(st.integers(3, 5)), draw(st.integers(0, 2)), draw(st.booleans())
    count = shards * (1 + replicas)
    nodes = [Seat(f"h{n}:{7000 + n}", f"h{n}", shard=f"s{n % shards}" if pods else "") for n in range(count)]
    members = [tuple(nodes[n::shards]) for n in range(shards)]
    quotas = [SLOT_COUNT // shards + (n < SLOT_COUNT % shards) for n in range(shards)]
    return Topology("t", tuple(Shard(f"s{n}", m, quotas[n]) for n, m in enumerate(members)))


@st.composite
def starts(draw: st.DrawFn) -> tuple[Topology, Stepwise]:
    """Servers of which forming has reached a part, in an order that need not be ours, with data or without."""
    topology = draw(topologies())
    world = Stepwise(topology.nodes)
    everyone = list(topology.nodes)
    for number, seat in enumerate(everyone, start=1):
        if draw(st.booleans()):
            world.order(seat, "CLUSTER", "SET-CONFIG-EPOCH", number)
        if draw(st.integers(0, 4)) == 0:
            world.order(seat, "CONFIG", "SET", "cluster-node-timeout", 2000, "cluster-replica-no-failover", "yes")
    start = 0
    leads: list[Seat] = []
    for shard in topology.shards:
        lead = draw(st.sampled_from(shard.members))
        leads.append(lead)
        first, last = sorted((draw(st.integers(0, shard.quota)), draw(st.integers(0, shard.quota))))
        span = draw(st.sampled_from([(0, shard.quota), (0, 0), (first, last)]))
        if span[0] < span[1]:
            world.order(lead, "CLUSTER", "ADDSLOTSRANGE", start + span[0], start + span[1] - 1)
        start += shard.quota
    pairs = st.tuples(st.sampled_from(everyone), st.sampled_from(everyone))
    whole = draw(st.booleans())
    for one, other in [*((e, everyone[0]) for e in everyone if whole), *draw(st.lists(pairs, max_size=6))]:
        if one != other:
            world.meet(one, other)
    world.rest()
    with_data(draw, world, leads)
    for shard, lead in zip(topology.shards, leads, strict=True):
        for member in shard.members:
            primary = world.servers[draw(st.sampled_from([lead, lead, lead, *leads]))]
            if member != lead and primary.id in world.servers[member].peers and draw(st.integers(0, 3)):
                world.order(member, "CLUSTER", "REPLICATE", primary.id)
    world.rest()
    return topology, world


def with_data(draw: st.DrawFn, world: Stepwise, leads: list[Seat]) -> None:
    """Keys in some slots of one connected set, and slots that somebody began to move."""
    owners = [server for seat in leads if (server := world.servers[seat]).owned and server.peers]
    if not owners or draw(st.booleans()):
        return
    together = [s for s in owners if s is owners[0] or s.id in owners[0].peers]
    for server in together:
        for slot in draw(st.lists(st.sampled_from([*SlotSet(server.owned).take(50)]), max_size=3)):
            world.put(server.seat, slot)
    if len(together) < 2:
        return
    source, target = together[0], together[1]
    # While slots of the cluster have no owner, servers refuse to move keys: such a slot stays open until a person decides.
    movable = [slot for slot in SlotSet(source.owned).take(5) if source.ok or slot not in source.store.slots()]
    for slot in draw(st.lists(st.sampled_from(movable), max_size=2, unique=True)) if movable else ():
        marks = draw(st.sampled_from(["migrating", "importing", "both"]))
        if marks != "importing":
            world.order(source.seat, "CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
        if marks != "migrating":
            world.order(target.seat, "CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
            if draw(st.booleans()):
                world.put(target.seat, slot)


def planned(topology: Topology, world: Stepwise) -> Plan:
    """The plan, where nothing is refused and nothing needs a consent."""
    made = None
    with suppress(PlanError):
        made = plan(topology, world.state(topology))
    assume(made is not None and not made.hazards)
    assert made is not None
    return made


@given(starts())
def test_one_state_has_one_plan(start: tuple[Topology, Stepwise]) -> None:
    topology, world = start
    assert planned(topology, world) == plan(topology, world.state(topology))


@given(starts())
@examples(60)
def test_a_plan_ends_in_the_topology_and_the_next_one_is_empty(start: tuple[Topology, Stepwise]) -> None:
    """Each step is checked on the way: no served slot loses its owner, and no key is lost."""
    topology, world = start
    for _ in range(ROUNDS):
        made = planned(topology, world)
        if made.empty:
            break
        world.run(made.phases[0].steps)
    else:
        raise AssertionError(f"not done after {ROUNDS} phases: {made.phases[0]}")
    report = verify(topology, world.state(topology))
    assert report.healthy, report.findings
    assert report.slots_served == SLOT_COUNT
    for shard in topology.shards:
        owned = [world.servers[node].owned.bit_count() for node in shard.members]
        assert sum(map(bool, owned)) == 1
        assert abs(sum(owned) - shard.quota) <= shard.quota * 0.1
    for server in world.servers.values():
        assert {name: server.settings[name] for name, _ in topology.live} == dict(topology.live)


@given(starts())
@examples(60)
def test_what_is_printed_is_what_happens(start: tuple[Topology, Stepwise]) -> None:
    topology, world = start
    printed = planned(topology, world)
    while printed.phases:
        world.run(printed.phases[0].steps)
        rest = planned(topology, world)
        assert steps_of(rest) == steps_of(printed)[bool(printed.phases[0].steps) :]
        printed = rest


@given(starts(), st.randoms(use_true_random=False))
def test_the_order_of_the_steps_of_a_phase_does_not_matter(start: tuple[Topology, Stepwise], chance: object) -> None:
    topology, world = start
    other = world.twin()
    for phase in planned(topology, world).phases:
        shuffled = list(phase.steps)
        chance.shuffle(shuffled)  # type: ignore[attr-defined]
        world.run(phase.steps)
        other.run(shuffled)
        assert other.picture() == world.picture()


@given(starts(), st.data())
def test_killed_after_any_steps_of_any_phase_it_still_ends_there(
    start: tuple[Topology, Stepwise], data: st.DataObject
) -> None:
    topology, world = start
    for _ in range(data.draw(st.integers(1, 3))):
        phases = planned(topology, world).phases
        whole = data.draw(st.integers(0, max(0, len(phases) - 1)))
        for phase in phases[:whole]:
            world.run(phase.steps)
        for phase in phases[whole : whole + 1]:
            done = data.draw(st.integers(0, len(phase.steps)))
            world.run(data.draw(st.permutations(phase.steps))[:done])
    for _ in range(ROUNDS):
        made = planned(topology, world)
        if made.empty:
            return
        world.run(made.phases[0].steps)
    raise AssertionError(f"not done after {ROUNDS} phases: {made.phases[0]}")


@given(topologies())
def test_fresh_servers_get_contiguous_quotas(topology: Topology) -> None:
    made = plan(topology, Stepwise(topology.nodes).state(topology))
    given_out = {step.node: step.slots for step in made.steps if isinstance(step, AddSlots)}
    for shard in topology.shards:
        slots = given_out[shard.primary]
        assert len(slots) == shard.quota
        assert len(slots.ranges()) == 1
    assert not [s for s in made.steps if isinstance(s, (MigrateSlots, FinishSlot))]


@cache
def formed(topology: Topology) -> Observation:
    world = Stepwise(topology.nodes)
    for _ in range(ROUNDS):
        made = plan(topology, world.state(topology))
        if made.empty:
            return Observation({e: node.view for e, node in world.state(topology).nodes.items()}, {})
        world.run(made.phases[0].steps)
    raise AssertionError("not formed")


DEFECTS = [
    "silent",
    "slot",
    "dispute",
    "unknown",
    "link",
    "address",
    "role",
    "replication",
    "setting",
    "stranger",
    "open",
]


@given(topologies(), st.sampled_from(DEFECTS), st.data())
@examples(100)
def test_any_one_defect_of_a_healthy_cluster_is_an_error(topology: Topology, defect: str, data: st.DataObject) -> None:
    observed = formed(topology)
    assert verify(topology, merge_views(observed)).healthy
    seat = data.draw(st.sampled_from(sorted(observed.views)))
    view = observed.views[seat]
    other = data.draw(st.sampled_from([v for e, v in sorted(observed.views.items()) if e != seat]))
    mine, peers = view.myself, view.peers
    silences = {}

    def peer(**fields: object) -> tuple[object, ...]:
        return tuple(replace(p, **fields) if p.id == other.id else p for p in peers)  # type: ignore[arg-type]

    changed = {
        "slot": lambda: replace(view, myself=replace(mine, slots=mine.slots - mine.slots.take(1))),
        "dispute": lambda: replace(view, myself=replace(mine, slots=mine.slots | other.myself.slots.take(1))),
        "unknown": lambda: replace(view, peers=tuple(p for p in peers if p.id != other.id)),
        "link": lambda: replace(view, peers=peer(linked=False)),
        "address": lambda: replace(view, peers=peer(port=1)),
        "role": lambda: replace(view, myself=replace(mine, role=Role.REPLICA, primary_id=other.id, slots=SlotSet())),
        "replication": lambda: replace(view, primary_link_up=False),
        "setting": lambda: replace(view, settings={**view.settings, "cluster-node-timeout": "1"}),
        "stranger": lambda: replace(view, peers=(*peers, replace(peers[0], id=NodeId("f" * 40), health=Health.OK))),
        "open": lambda: replace(view, myself=replace(mine, importing=((5, other.id),))),
    }
    views = dict(observed.views)
    if defect == "silent":
        del views[seat]
        silences = {seat: Silence(seat, "refused", "nothing listens")}
    else:
        assume(defect != "slot" or mine.slots)
        assume(defect != "dispute" or (other.myself.slots and other.id != view.id))
        assume(defect not in {"replication"} or mine.role is Role.REPLICA)
        assume(defect != "role" or (mine.primary_id or view.id) != other.id)
        assume(defect != "open" or mine.role is Role.PRIMARY)
        views[seat] = changed[defect]()
    report = verify(topology, merge_views(Observation(views, silences)))
    assert not report.healthy
    errors = [f for f in report.findings if f.severity is Severity.ERROR]
    assert all(f.code and f.subject and f.message for f in errors)
