"""Servers that somebody else made hand their slots over to new pods. Then they only redirect clients."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.simulation.stepwise import Stepwise
from tests.kit.simulation.strategies import topology

from shardwright.errors import ObservationError
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.verify import verify

SETTING = "cluster-allow-replica-migration"


def made_by_hand() -> tuple[Stepwise, Topology]:
    """A cluster with the engine's defaults, beside new pods. Only these are in the topology."""
    old, new = topology(3, 1), replace(topology(4, 1, zones=4, pods=True), settings=((SETTING, "no"),))
    world = Stepwise(old.nodes)
    converged(world, old)
    world.put(old.nodes[0], 0)
    world.provide(new.nodes)
    return world, replace(new, spares=tuple(replace(seat, leaving=True, redirects=True) for seat in old.nodes))


def converged(world: Stepwise, wanted: Topology) -> None:
    while phases := plan(wanted, world.state(wanted)).phases:
        world.run(phases[0].steps)


def test_slots_move_to_the_pods_and_the_old_servers_stay_without_data() -> None:
    world, wanted = made_by_hand()
    data = world.data()
    converged(world, wanted)
    assert (len(data), world.data()) == (1, data)
    state = world.state(wanted)
    assert {f.code for f in verify(wanted, state).findings if f.severity.value != "ok"} <= {"version-insecure"}
    pods = {world.cluster[seat].id for seat in wanted.nodes}
    old = [world.cluster[seat] for seat in wanted.spares]
    assert [(server.owned, pods <= server.peers.keys()) for server in old] == [(0, True)] * 6
    assert [len(server.store) for server in old if not server.myself.replica] == [0] * 3, "they copied a new primary"


def test_no_new_cluster_is_formed_while_the_servers_with_the_data_are_silent() -> None:
    world, wanted = made_by_hand()
    for seat in wanted.spares:
        world.cluster.kill(world.cluster[seat])
    with pytest.raises(ObservationError) as raised:
        plan(wanted, world.state(wanted))
    assert (raised.value.code, "host-1:6379" in raised.value.message) == ("nodes-silent", True)
