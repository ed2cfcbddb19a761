"""Plans that grow, shrink and empty hosts: they end, are what was printed, move the least, and lose nothing on the way."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.kit.examples import examples
from tests.kit.fake_cluster.pods import FakePods
from tests.kit.simulation.stepwise import Stepwise

from shardwright.errors import PlanError
from shardwright.model.plan import Plan, Replicate, Restart, Step, Until
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SLOT_COUNT, SlotSet
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.placement import place
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.verify import verify
from shardwright.platforms.hosts.seats import seats_of
from shardwright.spec.model import ClusterSpec, EngineChoice, HostSpec, Product

ROUNDS = 16


@st.composite
def specs(draw: st.DrawFn, hosts: int) -> ClusterSpec:
    leaving = draw(st.sets(st.integers(0, hosts - 1), max_size=hosts - 3))
    staying = hosts - len(leaving)
    replicas = draw(st.integers(0, min(2, staying // 3 - 1)))
    shards = draw(st.integers(3, staying // (1 + replicas)))
    return spec(hosts, shards, replicas, leaving)


def spec(hosts: int, shards: int, replicas: int, leaving: Collection[int]) -> ClusterSpec:
    found = tuple(
        HostSpec(f"h{n}", f"10.0.0.{n + 1}", (6379,), zone="abc"[n % 3], leaving=n in leaving) for n in range(hosts)
    )
    return ClusterSpec("later", EngineChoice(Product.VALKEY), shards, replicas, found)


@st.composite
def changes(draw: st.DrawFn, *, printed: bool = False) -> tuple[Stepwise, Topology]:
    """A formed cluster with some keys, and what it is to become; on hosts, or in pods that are found as they are."""
    hosts = draw(st.integers(6, 10))
    first, second = (draw(specs(hosts)) for _ in range(2))
    seats = draw(st.sampled_from([seats_of, FakePods().seats]))
    world = formed(placed(first, seats), docile=not printed and draw(st.booleans()))
    wanted = placed(second, seats)
    world.provide((*wanted.nodes, *wanted.spares))
    for slot in draw(st.lists(st.integers(0, SLOT_COUNT - 1), max_size=8)):
        world.put(next(s.seat for s in world.servers.values() if s.owned >> slot & 1), slot)
    return world, wanted


def placed(wanted: ClusterSpec, seats: Callable[[ClusterSpec], Sequence[Seat]] = seats_of) -> Topology:
    return replace(place(wanted, seats(wanted)), settings=())


def formed(topology: Topology, *, docile: bool = False) -> Stepwise:
    """With `docile`, a primary that gave its last slot away follows whoever took it, as servers do by default."""
    settings = {} if docile else {"cluster-allow-replica-migration": "no"}
    world = Stepwise((*topology.nodes, *topology.spares), settings)
    carried_out(world, topology)
    return world


def planned(topology: Topology, world: Stepwise) -> tuple[Topology, Plan]:
    fitted, state = world.fitted(topology)
    try:
        return fitted, plan(fitted, state)
    except PlanError as error:
        raise AssertionError(str(error)) from error


def carried_out(world: Stepwise, topology: Topology) -> list[Step]:
    steps: list[Step] = []
    for _ in range(ROUNDS):
        _, made = planned(topology, world)
        if made.empty:
            return steps
        steps += made.phases[0].steps
        world.run(made.phases[0].steps)
    raise AssertionError(f"not done after {ROUNDS} phases: {made.phases[0]}")


def steps_of(made: Plan) -> list[tuple[str, frozenset[str]]]:
    """The phases that do something; those without steps only wait, and what is known is known at once here.

    Handing primaries over is left out: it is planned only once the replicas that could lead are linked.
    """
    doing = [phase for phase in made.phases if phase.steps and phase.name != "fail over"]
    return [(phase.name, frozenset(map(str, phase.steps))) for phase in doing]


@given(changes())
@examples(80)
def test_a_resharding_ends_in_the_topology_and_spares_redirect_or_stop(
    change: tuple[Stepwise, Topology],
) -> None:
    """No served slot loses its owner and no key is lost on the way: the world asserts that at each step."""
    world, wanted = change
    known_to_clients = {seat for seat, server in world.servers.items() if server.peers}
    carried_out(world, wanted)
    fitted, made = planned(wanted, world)
    assert made.empty
    assert verify(fitted, world.state(fitted)).healthy
    redirecting = [seat for seat in fitted.spares if seat in known_to_clients and not seat.leaving and not seat.shard]
    members = {world.servers[n].id for n in (*fitted.nodes, *redirecting)}
    for node in (*fitted.nodes, *redirecting):
        server = world.servers[node]
        assert server.peers.keys() == members - {server.id}
    for spare in fitted.spares:
        server = world.servers[spare]
        assert bool(server.peers) == (spare in redirecting)
        assert not server.myself.replica
        assert not server.store.values()
        assert not server.owned
        if spare in known_to_clients:
            assert server.running == (spare in redirecting)
    assert not any(node.leaving for node in fitted.nodes)
    assert len({n.host for s in fitted.shards for n in s.members}) == len(fitted.nodes)


@given(changes())
@examples(80)
def test_no_more_slots_move_than_necessary(change: tuple[Stepwise, Topology]) -> None:
    world, wanted = change
    owners = {e: s.owned.bit_count() for e, s in world.servers.items() if s.owned}
    leaving = {n for n in wanted.spares if n.leaving}
    steps = carried_out(world, wanted)
    moved = sum(len(step.slots) for step in steps if isinstance(step, MigrateSlots))
    staying = sorted((count for e, count in owners.items() if e not in leaving), reverse=True)[: len(wanted.shards)]
    quota = SLOT_COUNT // len(wanted.shards)
    least = SLOT_COUNT - sum(min(count, quota + 1) for count in staying)
    assert moved <= least + len(wanted.shards)
    if len(staying) == len(wanted.shards) == len(owners):
        assert moved == 0


@given(changes(printed=True))
@examples(80)
def test_what_is_printed_is_what_happens(change: tuple[Stepwise, Topology]) -> None:
    world, wanted = change
    _, printed = planned(wanted, world)
    assert_the_rest_is_as_printed(world, wanted, printed)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (spec(8, 3, 1, {0, 1}), spec(8, 3, 1, {4})),
        (spec(9, 3, 1, {6, 7}), spec(9, 3, 1, {0, 4})),
        (spec(10, 3, 2, {1}), spec(10, 3, 1, {4, 7})),
        (spec(10, 4, 1, {0, 2}), spec(10, 4, 1, {5})),
        (spec(10, 3, 1, {0, 2}), spec(10, 3, 1, {5})),
    ],
)
def test_a_primary_with_slots_keeps_its_shard(before: ClusterSpec, after: ClusterSpec) -> None:
    """A host leaves, an idle node leads in its place, and its replica comes from the shard that it is placed in: once slots
    had moved, shards were matched with leaders anew, and other nodes than those that were printed became its replicas."""
    world, wanted = formed(placed(before)), placed(after)
    _, printed = planned(wanted, world)
    assert any(phase.name == "move slots" for phase in printed.phases)
    assert_the_rest_is_as_printed(world, wanted, printed)


@pytest.mark.parametrize(
    ("before", "after"),
    [(spec(9, 3, 1, ()), spec(9, 4, 1, {0})), (spec(10, 3, 1, {7, 8}), spec(10, 3, 1, {0, 1, 2}))],
)
def test_a_replica_that_follows_the_slots_of_its_primary_goes_where_the_plan_says(
    before: ClusterSpec, after: ClusterSpec
) -> None:
    world, wanted = formed(placed(before)), placed(after)
    _, printed = planned(wanted, world)
    promised = {step.node: step.primary_id for step in printed.steps if isinstance(step, Replicate)}
    assert_the_rest_is_as_printed(world, wanted, printed)
    assert promised.items() <= primaries(world).items()


def test_a_drained_spare_still_joins_the_shard_that_needs_its_zone() -> None:
    """`place` makes h7 a spare, but the second shard needs its zone. Once its slots have moved, it is an idle spare."""
    world, wanted = formed(placed(spec(10, 7, 0, {3, 6}))), placed(spec(10, 3, 1, {0, 2, 9}))
    _, printed = planned(wanted, world)
    assert "h7" in {step.node.host for step in printed.steps if isinstance(step, Replicate)}
    assert_the_rest_is_as_printed(world, wanted, printed)


def test_replicas_that_join_before_a_drain_do_not_change_where_the_drained_nodes_go() -> None:
    """h9 becomes a replica first, in another shard than the next free one, so that each shard has two zones."""
    world, wanted = formed(placed(spec(10, 9, 0, ()))), placed(spec(10, 3, 2, {3}))
    _, printed = planned(wanted, world)
    assert_the_rest_is_as_printed(world, wanted, printed)


def test_the_replica_of_a_drained_node_follows_it_into_a_full_shard() -> None:
    """h7 is to become a spare. Until its reset, it is a third replica of the primary that h6 joins."""
    world, wanted = formed(placed(spec(10, 4, 1, {0, 1}))), placed(spec(10, 3, 2, ()))
    _, printed = planned(wanted, world)
    assert_the_rest_is_as_printed(world, wanted, printed)


def test_a_plan_that_resets_replicas_shows_the_slots_that_move_to_them() -> None:
    """Three shards with a replica each become six without: whoever allows the resets must know what they are for."""
    world, wanted = formed(placed(spec(6, 3, 1, ()))), placed(spec(6, 6, 0, ()))
    for server in [s for s in world.servers.values() if s.owned]:
        world.put(server.seat, next(iter(SlotSet(server.owned))))
    _, printed = planned(wanted, world)
    assert printed.phases[0].name == "reset"
    moves = [step for step in printed.steps if isinstance(step, MigrateSlots)]
    assert {step.target for step in moves} == {s.seat for s in world.servers.values() if not s.owned}
    assert sum(len(step.slots) for step in moves) == pytest.approx(SLOT_COUNT / 2, abs=3)
    assert_the_rest_is_as_printed(world, wanted, printed)


@pytest.mark.parametrize("replicas", [0, 1])
def test_all_hosts_are_replaced_at_once(replicas: int) -> None:
    """Nobody in the cluster that is drained keeps a place, so nobody there is met for the sake of a shard."""
    half = 3 * (1 + replicas)
    world = formed(placed(spec(2 * half, 3, replicas, range(half, 2 * half))))
    steps = carried_out(world, placed(spec(2 * half, 3, replicas, range(half))))
    assert {server.seat.host for server in world.servers.values() if server.owned} == {
        f"h{half + n * (1 + replicas)}" for n in range(3)
    }
    assert sum(len(step.slots) for step in steps if isinstance(step, MigrateSlots)) == SLOT_COUNT


def assert_the_rest_is_as_printed(world: Stepwise, wanted: Topology, printed: Plan) -> None:
    """Holds for the run, which fits the topology once, and for a new run after any phase.

    A replica follows by itself whoever takes all slots of its primary at once, or becomes the primary of its primary.
    That may be what a later step asks for. If not, a shard has a replica too many, and a new run may keep another one
    than this run does.
    """
    fitted, _ = planned(wanted, world)
    strayed = False
    while steps_of(printed):
        phase, before = printed.phases[0], primaries(world)
        world.run(phase.steps)
        followed = {(seat, primary) for seat, primary in primaries(world).items() if primary != before[seat]}
        left = [
            replace(
                later,
                steps=tuple(
                    s for s in later.steps if not (isinstance(s, Replicate) and (s.node, s.primary_id) in followed)
                ),
            )
            for later in printed.phases[1:]
        ]
        rest = plan(fitted, world.state(fitted))
        assert steps_of(rest) == steps_of(replace(printed, phases=tuple(left)))
        ordered = {(step.node, step.primary_id) for step in phase.steps if isinstance(step, Replicate)}
        strayed |= phase.name in {"move slots", "replicate"} and bool(followed - ordered)
        assert strayed or steps_of(planned(wanted, world)[1]) == steps_of(rest)
        printed = rest


def primaries(world: Stepwise) -> dict[Seat, str | None]:
    return {server.seat: server.myself.primary_id for server in world.servers.values()}


@given(changes(), st.data())
@examples(80)
def test_stopped_after_any_steps_it_still_ends_there(change: tuple[Stepwise, Topology], data: st.DataObject) -> None:
    world, wanted = change
    _, made = planned(wanted, world)
    for phase in made.phases[:1]:
        done = data.draw(st.integers(0, len(phase.steps)))
        world.run(data.draw(st.permutations(phase.steps))[:done])
    carried_out(world, wanted)
    fitted, _ = planned(wanted, world)
    assert verify(fitted, world.state(fitted)).healthy


def growth(replicas: int, shards: int, new_hosts: Sequence[int], zones: int = 1) -> tuple[Stepwise, Topology]:
    """Three shards with keys on three hosts, and more `shards`. `new_hosts` has the number of servers on each."""
    hosts = tuple(
        HostSpec(f"h{n}", f"10.0.0.{n + 1}", tuple(range(6379, 6379 + servers)), zone="abc"[n % zones])
        for n, servers in enumerate([1 + replicas] * 3 + [*new_hosts])
    )
    engine = EngineChoice(Product.VALKEY)
    world = formed(placed(ClusterSpec("later", engine, 3, replicas, hosts[:3])))
    for server in [s for s in world.servers.values() if s.owned]:
        world.put(server.seat, next(iter(SlotSet(server.owned))))
    wanted = placed(ClusterSpec("later", engine, shards, replicas, hosts))
    world.provide((*wanted.nodes, *wanted.spares))
    return world, wanted


@st.composite
def growths(draw: st.DrawFn) -> tuple[Stepwise, Topology]:
    """Hosts have several servers, so the new ones may be too few to keep the members of a new shard apart."""
    replicas, added = draw(st.integers(1, 2)), draw(st.integers(1, 2))
    new_hosts = [1 + replicas] * added + draw(st.lists(st.integers(1, 2), max_size=1))
    return growth(replicas, 3 + added, new_hosts, zones=draw(st.sampled_from([1, 3])))


@given(growths())
@examples(20)
def test_a_growth_needs_no_consent_and_leaves_no_primary_without_a_replica(change: tuple[Stepwise, Topology]) -> None:
    """A new run plans each phase, as if the one before had been killed. Those of replicas end after one step."""
    world, wanted = change
    for _ in range(4 * ROUNDS):
        fitted, made = planned(wanted, world)
        assert not made.hazards
        if made.empty:
            break
        phase = made.phases[0]
        servers = world.servers
        leaving = {step.node for step in phase.steps if isinstance(step, Replicate)}
        copied = {
            server.myself.primary_id for seat, server in servers.items() if server.copying.up and seat not in leaving
        }
        assert {server.id for server in servers.values() if server.owned} <= copied
        world.run(phase.steps[:1] if leaving else phase.steps)
    assert made.empty
    assert verify(fitted, world.state(fitted)).healthy


@given(growths())
@examples(20)
def test_a_growth_on_few_hosts_is_as_printed(change: tuple[Stepwise, Topology]) -> None:
    world, wanted = change
    _, printed = planned(wanted, world)
    assert_the_rest_is_as_printed(world, wanted, printed)


@pytest.mark.parametrize(("replicas", "shards", "servers"), [(1, 4, 1), (2, 4, 1), (2, 5, 2)])
def test_new_shards_on_hosts_of_one_zone_get_a_second_zone(replicas: int, shards: int, servers: int) -> None:
    """Only every third new host has servers, so all of these are in zone a."""
    world, wanted = growth(replicas, shards, [servers, 0, 0] * (1 + replicas), zones=3)
    _, printed = planned(wanted, world)
    assert not printed.hazards
    assert_the_rest_is_as_printed(world, wanted, printed)
    carried_out(world, wanted)
    fitted, _ = planned(wanted, world)
    assert all(len({seat.zone for seat in shard.members}) > 1 for shard in fitted.shards)


def test_a_replica_stays_while_its_successor_still_syncs() -> None:
    world, wanted = growth(1, 4, [2])
    while (phase := planned(wanted, world)[1].phases[0]).name != "replicate":
        world.run(phase.steps)
    (step,) = phase.steps
    assert step.node.host == "h3"
    world.run(phase.steps)
    fitted, state = world.fitted(wanted)
    successor = state.nodes[step.node]
    syncing = replace(successor, view=replace(successor.view, primary_link_up=False))
    made = plan(fitted, replace(state, nodes={**state.nodes, step.node: syncing}))
    assert not made.hazards
    assert made.phases[0].until is Until.LINKED
    assert not made.phases[0].steps


def test_a_replica_that_still_syncs_gets_its_upgrade_before_it_follows_a_newer_primary() -> None:
    world, wanted = growth(2, 4, [3])
    fitted, state = world.fitted(wanted)
    moving = next(shard.members[1:] for shard in fitted.shards if shard.primary.host == "h3")
    nodes, outdated = {}, {}
    for seat, node in state.nodes.items():
        view = replace(node.view, version="9.1.2" if seat.host == "h3" else "8.1.1")
        if seat.host != "h3":
            outdated[seat] = ("its binary was replaced",)
        if seat in moving:
            view = replace(view, primary_link_up=False, syncing=True)
        nodes[seat] = replace(node, view=view)
    made = plan(fitted, replace(state, nodes=nodes, outdated=outdated))
    assert len(moving) == 2
    for seat in moving:
        kinds = [type(step) for step in made.steps if isinstance(step, Restart | Replicate) and step.node == seat]
        assert kinds == [Restart, Replicate]


def test_a_target_without_room_is_refused() -> None:
    hosts = tuple(HostSpec(f"h{n}", f"10.0.0.{n + 1}", (6379,)) for n in range(8))
    three, four = (placed(ClusterSpec("later", EngineChoice(Product.VALKEY), n, 1, hosts)) for n in (3, 4))
    world = formed(three)
    for server in world.servers.values():
        if server.owned:
            world.put(server.seat, next(iter(SlotSet(server.owned))))
    state = world.state(four)
    fitted = keep_observed_shards(four, state)
    used = {
        e: replace(n, view=replace(n.view, memory_used=3_000, settings={**n.view.settings, "maxmemory": "4000"}))
        for e, n in state.nodes.items()
    }
    assert plan(fitted, state).steps
    with pytest.raises(PlanError) as raised:
        plan(fitted, replace(state, nodes=used))
    assert raised.value.code == "target-lacks-memory"
