"""Before its new servers run, a growth asks for the same consents as after that."""

import pytest
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.simulation.simulations import deploy

from shardwright.app.environment import read, topology_of
from shardwright.errors import PlanError
from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.growth import growth_plan
from shardwright.modes.cluster.control.run import preview_plan
from shardwright.platforms.hosts.seats import seats_of


def spec_of(numbers, shards=3, replicas=1, leaving=()):
    hosts = [{"name": f"h{n}", "address": f"10.0.0.{n + 1}", "leaving": n in leaving} for n in numbers]
    shape = {"shards": shards, "replicas": replicas}
    return read({"name": "c", "engine": "valkey", "hosts": hosts, "security": {"open": True}, **shape}).spec


@pytest.fixture
def cluster():
    spec = spec_of(range(6))
    servers = FakeCluster(seats_of(spec))
    deploy(topology_of(spec), servers)
    return servers


def forecast(cluster, spec):
    """The hazards while the new servers don't run. They run afterwards."""
    new = [cluster.add(seat) for seat in seats_of(spec) if seat not in cluster.seats]
    for server in new:
        cluster.kill(server)
    context = RunContext(cluster.transport(), cluster.clock)
    hazards = growth_plan(topology_of(spec), context, [server.seat.name for server in new]).hazards
    for server in new:
        cluster.start(server)
    return hazards


@pytest.mark.parametrize(
    ("hosts", "shape", "codes"),
    [
        (7, {}, []),
        (8, {"shards": 4}, []),
        (9, {"replicas": 2}, []),
        (7, {"leaving": [0]}, []),
        (7, {"shards": 7, "replicas": 0}, ["moves-most-slots"]),
        (14, {"shards": 7}, ["moves-most-slots"]),
    ],
)
def test_the_forecast_has_the_hazards_of_the_real_plan(cluster, hosts, shape, codes):
    spec = spec_of(range(hosts), **shape)
    hazards = forecast(cluster, spec)
    assert [hazard.code for hazard in hazards] == codes
    assert hazards == preview_plan(topology_of(spec), RunContext(cluster.transport(), cluster.clock)).made.hazards


def test_no_host_is_installed_in_place_of_one_that_still_serves(cluster):
    with pytest.raises(PlanError, match="belongs-to-another-cluster"):
        forecast(cluster, spec_of(range(1, 7)))


def test_a_host_that_has_just_died_may_be_replaced(cluster):
    cluster.kill(cluster.servers[0], host_lost=True)
    assert forecast(cluster, spec_of(range(1, 7))) == ()
