"""Primaries are spread evenly on request, by manual failovers, while another process writes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.loopback.clusters import Lab, assert_proved, lab, nodes_of, port_of, topology_of
from tests.kit.loopback.servers import Server
from tests.kit.loopback.slot_moves import assert_nothing_lost
from tests.kit.simulation.simulations import planned
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.topology import Topology

pytestmark = [pytest.mark.engine, pytest.mark.independent]


def on_two_hosts(servers: Sequence[Server]) -> Topology:
    """Each shard has a member on either; of two hosts one always leads half, so no rule of ours acts unasked."""
    made = topology_of(servers)
    shards = (
        replace(s, members=tuple(replace(n, host="ab"[(k + m) % 2], zone="") for m, n in enumerate(s.members)))
        for k, s in enumerate(made.shards)
    )
    return replace(made, shards=tuple(shards))


def led_by_host(made: Lab) -> Counter[str]:
    hosts = {port_of(node): node.host for node in made.topology.nodes}
    return Counter(hosts[row["port"]] for row in nodes_of(made[0]).values() if row["slots"])


def test_a_failover_is_left_alone_until_evenness_is_asked_for(tmp_path: Path) -> None:
    with lab(tmp_path, topology=on_two_hosts) as made:
        made.converge()
        assert led_by_host(made) == {"a": 2, "b": 1}
        shard = next(s for s in made.topology.shards if s.primary.host == "b")
        replica = made[made.ports.index(port_of(shard.members[1]))]
        replica.execute_command("CLUSTER FAILOVER")
        wait_for(lambda: led_by_host(made) == {"a": 3}, "one host leads all")
        wait_for(lambda: read_state(made.topology, made.transport).agreed, "all have heard of it")
        assert not made.converge().changed
        with writing(made.ports[0]) as told:
            made.topology = replace(made.topology, even_primaries=True)
            steps = plan(made.topology, read_state(made.topology, made.transport)).steps
            assert len(steps) == 1
            outcome = made.converge()
            assert [step for phase in planned(outcome) for step in phase.steps] == list(steps)
            wait_for(lambda: made[0].dbsize() + made[1].dbsize() + made[2].dbsize() > 200, "writes go on")
        assert led_by_host(made) == {"a": 2, "b": 1}
        assert_proved(made)
        assert not made.converge().changed
        assert_nothing_lost(made, told)
