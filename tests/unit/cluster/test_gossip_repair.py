"""Which nodes are introduced again because they seek each other at old addresses."""

from dataclasses import replace

import pytest
from tests.kit.simulation.strategies import topology
from tests.unit.cluster.captured import VERSIONS, observation, state_of

from shardwright.model.plan import Failover, Phase, Replicate, Until
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.parsing import parse_nodes
from shardwright.modes.cluster.plan.gossip_repair import ExpectedNode, expected_after, outdated_views, plan_reattach

ONE, OTHER = topology(3, 0).nodes[:2]
ONE_ID, OTHER_ID = "a" * 40, "b" * 40
TRUTH = {
    ONE_ID: ExpectedNode(ONE, None, 0, ("127.0.0.1", 17000)),
    OTHER_ID: ExpectedNode(OTHER, None, 0, ("127.0.0.2", 17000)),
}


def view_of(node_id, address, link):
    myself = f"{'c' * 40} :7000@17000 myself,master - 0 0 1 connected"
    return parse_nodes(f"{myself}\n{node_id} {address} master - 0 0 2 {link}\n")[1]


@pytest.mark.parametrize(
    ("address", "link", "pairs"),
    [
        ("127.0.0.9:7000@17000", "disconnected", [(OTHER, ONE)]),
        ("127.0.0.2:7000@18000", "disconnected", [(OTHER, ONE)]),
        (":0@0", "disconnected", [(OTHER, ONE)]),
        ("127.0.0.2:7000@17000", "disconnected", []),
        ("127.0.0.9:7000@17000", "connected", []),
    ],
)
def test_only_a_broken_link_to_another_address_is_repaired(address, link, pairs):
    views = {ONE: view_of(OTHER_ID, address, link), OTHER: view_of(ONE_ID, "127.0.0.1:7000@17000", "connected")}
    assert outdated_views(TRUTH, views) == pairs


def test_a_node_that_has_not_answered_with_its_id_is_not_introduced():
    assert outdated_views(TRUTH, {ONE: view_of(OTHER_ID, ":0@0", "disconnected")}) == []


def test_a_wait_expects_the_roles_that_its_phase_gives():
    state = state_of(VERSIONS[-1], "formed")
    first, second, _, heir, _, moved = (state.nodes[seat] for seat in sorted(state.nodes))
    steps = (Failover(heir.seat, first.seat), Replicate(moved.seat, second.seat, second.id))
    expected = expected_after(Phase("change", steps, Until.WHOLE, 1.0), state)
    assert expected[moved.id].primary_id == second.id
    assert expected[first.id].primary_id == heir.id
    assert expected[first.id].slots == 0
    assert expected[heir.id].primary_id is None
    assert expected[heir.id].slots == first.slots.mask


@pytest.mark.parametrize("knows_the_owner", [True, False])
def test_a_replica_that_a_failover_left_behind_is_attached_once_it_knows_the_new_owner(knows_the_owner):
    before = state_of(VERSIONS[-1], "formed")
    first, _, _, behind, heir, _ = (before.nodes[seat] for seat in sorted(before.nodes))
    observed = observation(VERSIONS[-1], "formed")
    if knows_the_owner:
        peers = tuple(replace(peer, slots=first.slots) if peer.id == heir.id else peer for peer in behind.view.peers)
        observed = replace(observed, views={**observed.views, behind.seat: replace(behind.view, peers=peers)})
    failover = Phase("fail over", (Failover(heir.seat, first.seat),), Until.WHOLE, 1.0)
    repair = plan_reattach(failover, before, merge_views(observed))
    steps = repair.steps if repair else ()
    assert steps == ((Replicate(behind.seat, heir.seat, heir.id),) if knows_the_owner else ())
