"""Adopted clusters keep `cluster-allow-replica-migration yes`, so their servers change roles by themselves."""

from __future__ import annotations

import pytest
from tests.kit.simulation.simulations import deploy, servers_for
from tests.kit.traffic.accounting import FakeClient

from shardwright.app.environment import topology_of
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Phase, Replicate, Until
from shardwright.model.progress import ProgressEvent
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.phases.wait import PhaseWait
from shardwright.modes.cluster.topology import Topology
from shardwright.spec.load import loads

SETTING = "cluster-allow-replica-migration"
SPEC = """\
name: adopted
engine: {product}
shards: 3
replicas: 1
security: {{open: true}}
settings: {{cluster-allow-replica-migration: "yes"}}
hosts: [{hosts}]
"""


def with_hosts(product: str, count: int, leaving: int = 0) -> Topology:
    rows = (
        f"{{name: h{n}, address: 10.0.0.{n}, instances: 2, leaving: {str(n == leaving).lower()}}}"
        for n in range(1, count + 1)
    )
    return topology_of(loads(SPEC.format(product=product, hosts=", ".join(rows)))[0])


@pytest.mark.parametrize("product", ["redis", pytest.param("valkey", marks=pytest.mark.long)])
def test_no_replica_may_move_by_itself_while_a_host_is_replaced(product: str) -> None:
    """The fake does not move replicas to orphaned primaries, so this watches the setting that lets real servers do it."""
    old, new = with_hosts(product, 3), with_hosts(product, 4, leaving=1)
    cluster = servers_for(old)
    deploy(old, cluster)
    keys = {f"key:{n}": str(n) for n in range(60)}
    for key, value in keys.items():
        FakeClient(cluster).set(key, value)
    for seat in {*new.nodes} - {*old.nodes}:
        cluster.add(seat)
    during: set[str] = set()

    def watch(event: ProgressEvent) -> None:
        if event.phase == "move slots":
            during.update(server.settings[SETTING] for server in cluster.servers if server.myself.replica)

    converge(new, RunContext(cluster.transport(), cluster.clock, cluster.prober(), progress=watch))
    assert during == {"no"}
    assert {cluster[seat].settings[SETTING] for seat in new.nodes} == {"yes"}
    for seat in new.spares:
        cluster.kill(cluster[seat])
    assert {key: FakeClient(cluster).get(key) for key in keys} == keys
    assert sum(cluster[seat].myself.replica for seat in new.nodes) == 3


def test_a_replica_that_dies_of_its_copy_ends_a_long_wait() -> None:
    """As one does that lacks a module. The clock is virtual."""
    wanted = with_hosts("redis", 3)
    cluster = servers_for(wanted, gossip="instant")
    deploy(wanted, cluster)
    primary, replica = wanted.shards[0].members
    context = RunContext(cluster.transport(), cluster.clock, cluster.prober())
    before, started = read_state(wanted, context.transport), cluster.clock.now()
    cluster.kill(cluster[replica])
    phase = Phase("replicate", (Replicate(replica, primary, cluster[primary].id),), Until.WHOLE, 900.0)
    assert replica in PhaseWait(wanted, context).wait(phase, before, lambda: False).unmet
    assert cluster.clock.now() - started < 150
