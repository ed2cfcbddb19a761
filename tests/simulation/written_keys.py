"""Three fake shards of Redis: write keys, and find those that are lost."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.simulation.strategies import topology

THREE = topology(3, 1)
THREE = replace(THREE, product="redis", live=(*THREE.live, ("cluster-allow-replica-migration", "no")))


def lost(cluster: FakeCluster, keys: Mapping[str, str]) -> list[str]:
    held = {key: value for server in cluster.servers if server.owned for key, value in server.store.values().items()}
    gone = [key for key, value in keys.items() if held.get(key.encode()) != value.encode()]
    return [f"{len(gone)} keys are lost"] if gone else []


def write(cluster: FakeCluster, keys: Mapping[str, str]) -> None:
    transport = cluster.transport()
    for key, value in keys.items():
        answers = transport.ask({s.seat: [("SET", key, value)] for s in cluster.servers if s.owned}, timeout=1)
        assert [b"OK"] in answers.values()
