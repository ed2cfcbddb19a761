"""A fake cluster with keys, and its servers by shard."""

from __future__ import annotations

from tests.kit.simulation.strategies import topology
from tests.simulation.host_fates import KEYS
from tests.simulation.running_cluster import quick, running
from tests.simulation.written_keys import write


def filled(shards=3, replicas=1):
    wanted = quick(topology(shards, replicas))
    cluster = running(wanted)
    write(cluster, KEYS)
    cluster.clock.sleep(2)
    return wanted, cluster, [[cluster[seat] for seat in shard.members] for shard in wanted.shards]
