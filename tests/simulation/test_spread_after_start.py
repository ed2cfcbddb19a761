"""After a start in which replicas took over, one zone may have most primaries."""

from __future__ import annotations

from tests.kit.simulation.simulations import deploy
from tests.simulation.filled_cluster import filled
from tests.simulation.host_fates import KEYS
from tests.simulation.written_keys import lost

from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.observation.observe import read_fitted_state
from shardwright.modes.cluster.mode import ClusterMode
from shardwright.modes.cluster.verify import verify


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


def test_a_server_that_comes_back_with_a_newer_series_stays_a_replica():
    wanted, cluster, ((primary, replica), *_) = filled()
    cluster.kill(primary)
    cluster.clock.sleep(30)
    for server in cluster.servers:
        if server.seat.zone == primary.seat.zone:
            server.version = f"{server.number[0] + 1}.0.0"
    cluster.start(primary)
    cluster.clock.sleep(30)
    deploy(wanted, cluster)
    assert replica.owned
    report = verify(*read_fitted_state(wanted, cluster.transport()))
    assert report.healthy, report.findings
    assert "upgrade" in next(finding.hint for finding in report.findings if finding.code == "zone-loss-fatal")

    for server in cluster.servers:
        server.version = primary.version
    deploy(wanted, cluster)
    assert len({server.seat.zone for server in cluster.servers if server.owned}) == 3
