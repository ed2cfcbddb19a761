"""A cluster in two sites: switches, reboots, a layout that lacks a site, and a split."""

from contextlib import suppress
from dataclasses import replace

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.host_specs import host, spec
from tests.kit.simulation.simulations import deploy, planned
from tests.simulation.host_fates import KEYS
from tests.simulation.reboots import Scene
from tests.simulation.running_cluster import quick, running
from tests.simulation.written_keys import lost, write

from shardwright.app.environment import topology_of
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Failover
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.observation.observe import read_fitted_state
from shardwright.modes.cluster.mode import ClusterMode
from shardwright.modes.cluster.verify import verify


def sites(zones="aaabbb", replicas=1, primary_zone="", shards=3, instances=1):
    hosts = [host(n, zone, instances=instances) for n, zone in enumerate(zones)]
    return quick(topology_of(replace(spec(shards, replicas, hosts), primary_zone=primary_zone)))


def filled(wanted):
    cluster = running(wanted)
    write(cluster, KEYS)
    cluster.clock.sleep(2)
    return cluster


def primaries(cluster):
    return [server.seat for server in cluster.servers if server.owned]


def findings(wanted, cluster):
    report = verify(*read_fitted_state(wanted, cluster.transport()))
    assert report.healthy, report.findings
    return {finding.code: finding.message for finding in report.findings}


@pytest.mark.parametrize(("zones", "replicas", "instances"), [("aaabbb", 1, 1), ("aaabbb", 3, 2), ("aaabbbccc", 2, 1)])
def test_a_switch_is_one_failover_for_each_shard(zones, replicas, instances):
    cluster = filled(sites(zones, replicas, "a", instances=instances))
    for zone in "ba":
        wanted = sites(zones, replicas, zone, instances=instances)
        assert "primary-outside-zone" in findings(wanted, cluster)
        outcome, _ = deploy(wanted, cluster)
        assert [type(step) for step in outcome.first.steps] == [Failover] * 3
        assert planned(outcome) == [*outcome.first.phases]
        assert len({seat.host for seat in primaries(cluster) if seat.zone == zone}) == 3
        assert "primary-outside-zone" not in findings(wanted, cluster)
        assert not deploy(replace(wanted, even_primaries=True), cluster)[0].changed
    assert lost(cluster, KEYS) == []


def test_verify_says_what_the_loss_of_each_zone_needs():
    wanted = sites(primary_zone="a")
    assert (
        "(losing a needs a promotion; losing b needs no action)" in findings(wanted, filled(wanted))["zone-loss-fatal"]
    )


@pytest.mark.parametrize(("zones", "replicas"), [("aaabbb", 1), pytest.param("bbbaaaaaa", 2, marks=pytest.mark.long)])
def test_a_reboot_hands_over_within_the_zone_if_it_can_and_ends_there(zones, replicas):
    scene = Scene(sites(zones, replicas, "a"))
    seen = set()
    scene.cluster.clock.every(0.5, lambda: seen.update(seat.zone for seat in primaries(scene.cluster)))
    scene.run()
    assert ({seat.zone for seat in primaries(scene.cluster)}, "b" in seen) == ({"a"}, replicas == 1)
    assert scene.writer.check().lost == ()


@pytest.mark.parametrize("killed_after", [0, 1, 2, 3])
def test_a_shard_in_one_site_is_reported_and_mended_only_on_request(killed_after):
    wanted = sites("aaaaaabbb", 2)
    seats = sorted(wanted.nodes)
    teams = [tuple(seats[n] for n in team) for team in ((0, 6, 7), (8, 1, 2), (3, 4, 5))]
    shards = tuple(replace(shard, members=team) for shard, team in zip(wanted.shards, teams, strict=True))
    cluster = filled(replace(wanted, shards=shards))
    assert not deploy(wanted, cluster)[0].changed
    before = findings(wanted, cluster)
    assert ("losing a loses a shard" in before["zone-loss-fatal"], "zone a" in before["domain-shared"]) == (True, True)

    mending = replace(wanted, moves_replicas=True)
    if killed_after:
        transport = cluster.transport()
        transport.fail_after(killed_after)
        with suppress(Killed):
            converge(mending, RunContext(transport, cluster.clock, cluster.prober()))
    deploy(mending, cluster)
    cluster.clock.sleep(10)
    in_b = {key for server in cluster.servers if server.seat.zone == "b" for key in server.store.values()}
    assert (len(in_b), lost(cluster, KEYS), deploy(mending, cluster)[0].changed) == (len(KEYS), [], False)
    assert "domain-shared" not in findings(wanted, cluster)


@pytest.mark.parametrize("raises", [True, False], ids=["with higher epochs", "by bare takeovers"])
def test_the_chosen_side_keeps_the_shard_that_the_other_one_has_elected_a_replica_for(raises):
    wanted = sites()
    cluster, mode = filled(wanted), ClusterMode(None, wanted)
    cluster.isolate(*(server for server in cluster.servers if server.seat.zone == "a"), clients=True)
    cluster.clock.sleep(60)
    assert sorted(seat.zone for seat in primaries(cluster)) == [*"aaab"]
    context = RunContext(cluster.transport(), cluster.clock)
    heirs = [server.seat for server in cluster.servers if server.seat.zone == "b" and not server.owned]
    assert "slots have no primary" in mode.await_service(context, is_chosen=False)
    if raises:
        assert "they follow this side" in mode.raise_epochs(context, heirs)
    for seat in heirs:
        mode.promote(context, seat, deposes=False)
    assert mode.await_service(context, is_chosen=True) == ""
    cluster.heal()
    cluster.clock.sleep(30)
    assert sorted(seat.zone for seat in primaries(cluster)) == [*("bbb" if raises else "abb")]
