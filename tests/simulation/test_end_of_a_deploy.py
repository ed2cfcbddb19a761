"""A deploy returns only when the cluster serves. Real servers may get there while a test checks them; fake ones can't."""

from tests.kit.simulation.simulations import judge
from tests.simulation.running_cluster import THREE, quick, running

from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.run import form_and_verify


def test_a_deploy_waits_for_servers_that_have_just_started():
    cluster = running()
    for server in cluster.servers:
        cluster.restart(server)
    assert not all(server.ok for server in cluster.servers)
    form_and_verify(quick(THREE), RunContext(cluster.transport(), cluster.clock, cluster.prober()), canary=False)
    assert all(server.ok for server in cluster.servers)
    assert judge(quick(THREE), cluster) == []
