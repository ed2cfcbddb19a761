"""A fake cluster that is deployed already, and a client that writes to it."""

from __future__ import annotations

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.simulation.simulations import CALM, deploy, servers_for
from tests.kit.simulation.strategies import Network, topology
from tests.kit.traffic.accounting import FakeClient, Writer

from shardwright.modes.cluster.topology import Topology

THREE = topology(3, 1)
PERSISTENT = {"appendonly": "yes"}


def running(wanted: Topology = THREE, network: Network = CALM, **options: object) -> FakeCluster:
    """A proved cluster that is persistent and has a node timeout of 2 s."""
    fast = {**PERSISTENT, "cluster-node-timeout": "2000"}
    cluster = servers_for(wanted, network, settings=fast, **options)
    deploy(quick(wanted), cluster)
    return cluster


def quick(wanted: Topology) -> Topology:
    live = dict(wanted.live) | {"cluster-node-timeout": "2000"}
    return Topology(wanted.name, wanted.shards, tuple(live.items()), product=wanted.product)


def writing(cluster: FakeCluster, every: float = 0.002) -> Writer:
    writer = Writer(FakeClient(cluster))
    cluster.clock.every(every, lambda: writer.write(cluster.clock.now()))
    return writer
