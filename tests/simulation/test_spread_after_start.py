"""After a start in which replicas took over, one zone may have most primaries."""

from __future__ import annotations

from tests.simulation.filled_cluster import filled
from tests.simulation.host_fates import KEYS
from tests.simulation.written_keys import lost

from shardwright.modes.cluster.mode import ClusterMode
from shardwright.modes.run_context import RunContext


def test_primaries_are_handed_over_only_if_a_zone_has_half_of_them():
    wanted, cluster, ((primary, replica), *_) = filled()

    def spread():
        context = RunContext(cluster.transport(), cluster.clock)
        ClusterMode(None, wanted).spread_primaries(context)
        return len(context.record.words) > 0

    def zones():
        return len({server.seat.zone for server in cluster.servers if server.owned})

    assert not spread()
    cluster.kill(primary)
    cluster.clock.sleep(30)
    assert (bool(replica.owned), spread()) == (True, False)
    cluster.start(primary)
    cluster.clock.sleep(30)
    assert (zones(), spread(), zones(), spread(), lost(cluster, KEYS)) == (2, True, 3, False, [])
