"""Emptied servers redirect clients, or stop on Redis. They hold up no run, and never stand in for a member."""

from contextlib import suppress
from dataclasses import replace

import pytest
from tests.kit.fake_cluster.bus import BAN
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.commands import execute
from tests.kit.fake_cluster.session import Session
from tests.kit.fake_cluster.supervisor import FakeSupervisor
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.simulations import deploy, judge, servers_for
from tests.kit.simulation.strategies import topology
from tests.simulation.host_fates import KEYS
from tests.simulation.written_keys import lost, write

from shardwright.errors import ShardwrightError
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Shutdown
from shardwright.model.report import Severity
from shardwright.model.wire import ReplyError
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.growth import needed_spares
from shardwright.modes.cluster.control.run import form_and_verify

SETTINGS = {"appendonly": "yes", "cluster-allow-replica-migration": "no"}


def formed(wanted):
    cluster = servers_for(wanted, settings=SETTINGS)
    deploy(wanted, cluster)
    write(cluster, KEYS)
    cluster.clock.sleep(2)
    return cluster


def shrunk(replicas=1):
    """A cluster that went from four shards to three, and its topology."""
    large = topology(4, replicas)
    cluster, small = formed(large), replace(topology(3, replicas), spares=large.shards[3].members)
    deploy(small, cluster)
    return cluster, small


def without_replicas(wanted):
    shards = tuple(replace(shard, members=shard.members[:1]) for shard in wanted.shards)
    return replace(wanted, shards=shards, spares=tuple(shard.members[1] for shard in wanted.shards))


def proved(wanted, cluster, *allowed):
    context = RunContext(cluster.transport(), cluster.clock, cluster.prober(), allowed=allowed)
    result = form_and_verify(wanted, context, canary=False)
    assert [finding for finding in result.report.findings if finding.severity is Severity.ERROR] == []
    return result


def codes(result):
    return {finding.code for finding in result.report.findings}


def assert_all_redirect(wanted, cluster):
    assert [seat for seat in wanted.spares if not cluster[seat].ok] == []
    assert judge(wanted, cluster) == []
    assert lost(cluster, KEYS) == []


def of_inventory(wanted, cluster):
    """The topology after an inventory has lost the hosts of the spares."""
    endpoints = map(cluster.endpoint, wanted.nodes)
    return replace(wanted, spares=(), inventory_addresses=frozenset((at.host, at.port) for at in endpoints))


def test_an_emptied_primary_never_refuses_clients():
    large = topology(4, 1)
    cluster, small = formed(large), replace(topology(3, 1), spares=large.shards[3].members)
    primary, states = cluster[small.spares[0]], set()
    cluster.clock.every(0.02, lambda: states.add(primary.ok))
    proved(small, cluster)
    assert states == {True}
    assert_all_redirect(small, cluster)


@pytest.mark.parametrize("effect", range(1, 10))
@pytest.mark.sampled(4)
def test_the_next_run_brings_back_the_replicas_that_a_killed_one_has_reset(effect):
    large = topology(3, 1)
    cluster, small = formed(large), without_replicas(large)
    transport = cluster.transport()
    transport.fail_after(effect)
    with pytest.raises(Killed):
        converge(small, RunContext(transport, cluster.clock, cluster.prober()))
    proved(small, cluster)
    assert_all_redirect(small, cluster)


def test_a_spare_that_never_was_in_a_shard_stays_outside():
    large = topology(4, 1)
    cluster, small = servers_for(large), replace(topology(3, 1), spares=large.shards[3].members)
    proved(small, cluster)
    assert [seat for seat in small.spares if cluster[seat].peers] == []


@pytest.mark.parametrize("away", [0, 60])
def test_a_stopped_spare_is_a_warning_and_comes_back_by_itself(away):
    cluster, small = shrunk()
    cluster.kill(cluster[small.spares[0]])
    cluster.clock.sleep(away)
    result = proved(small, cluster)
    assert "node-silent" in codes(result)
    assert not result.changed
    cluster.start(cluster[small.spares[0]])
    cluster.clock.sleep(20)
    assert_all_redirect(small, cluster)


def test_a_spare_does_not_replace_a_primary_that_is_down():
    cluster, small = shrunk(replicas=0)
    cluster.kill(cluster[small.nodes[0]])
    cluster.clock.sleep(60)
    with pytest.raises(ShardwrightError) as raised:
        deploy(small, cluster, ("loses-shard",))
    assert raised.value.code == "nodes-silent"


@pytest.mark.parametrize("inventory", [False, True])
def test_the_hosts_of_spares_can_be_dropped_and_added_again(inventory):
    cluster, small = shrunk()
    dropped = of_inventory(small, cluster) if inventory else replace(small, spares=())
    assert "unknown-member" in codes(proved(dropped, cluster))

    for seat in small.spares:
        cluster.kill(cluster[seat])
    cluster.clock.sleep(60)
    proved(dropped, cluster)
    assert judge(dropped, cluster) == []

    for seat in small.spares:
        cluster.start(cluster[seat])
    cluster.clock.sleep(BAN)
    proved(small, cluster)
    assert judge(small, cluster) == []


def test_a_primary_that_has_failed_over_and_left_the_inventory_is_no_spare():
    cluster, small = shrunk(replicas=1)
    (first, *others), (spare, _) = small.shards, small.spares
    cluster.kill(cluster[first.primary])
    cluster.clock.sleep(60)
    replaced = replace(small, shards=(replace(first, members=(first.members[1], spare)), *others))
    with pytest.raises(ShardwrightError, match="forgets-host"):
        deploy(of_inventory(replaced, cluster), cluster)


def test_spares_on_leaving_hosts_are_forgotten():
    cluster, small = shrunk()
    leaving = replace(small, spares=(replace(small.spares[0], leaving=True), small.spares[1]))
    proved(leaving, cluster)
    assert not cluster[small.spares[0]].peers
    assert not cluster[small.spares[0]].running
    assert cluster[small.spares[1]].ok
    assert judge(leaving, cluster) == []


def with_leaving_shard(product="valkey"):
    """A cluster of four shards, and the topology in which the hosts of the last one leave."""
    large = topology(4, 1, product)
    spares = tuple(replace(seat, leaving=True) for seat in large.shards[3].members)
    return formed(large), replace(topology(3, 1, product), spares=spares)


def ask_for_a_key(server):
    """The first word of its error, if it runs and does not serve that key."""
    reply = execute(server, Session(), [b"GET", b"key"]) if server.running else None
    return reply.message.split()[0] if isinstance(reply, ReplyError) else ""


@pytest.mark.parametrize(("asks_for", "least", "most"), [(0, 4, 8), (20, 24, 28), (1000, 39, 43)])
def test_a_leaving_server_redirects_while_clients_ask_it_and_then_stops(asks_for, least, most):
    cluster, small = with_leaving_shard()
    primary, moments, refusals = cluster[small.spares[0]], [], []

    def client():
        if primary.owned or not primary.running:
            return
        moments.append(cluster.clock.now())
        if moments[-1] - moments[0] < asks_for and ask_for_a_key(primary) != "MOVED":
            refusals.append(moments[-1])

    cluster.clock.every(0.1, client)
    assert "spare-refuses-clients" not in codes(proved(small, cluster))
    assert least <= moments[-1] - moments[0] <= most
    assert len(refusals) <= 5
    assert [seat for seat in small.spares if cluster[seat].running] == []
    assert judge(small, cluster) == []
    assert lost(cluster, KEYS) == []
    assert not proved(small, cluster).changed


@pytest.mark.parametrize(("product", "leaving"), [("valkey", True), ("redis", True), ("redis", False)])
@pytest.mark.parametrize("effect", range(1, 11))
@pytest.mark.sampled(9)
def test_the_next_run_stops_the_servers_that_a_killed_one_has_emptied(product, leaving, effect):
    large = topology(3, 1, product)
    cluster, small = formed(large), without_replicas(large)
    small = replace(small, spares=tuple(replace(seat, leaving=leaving) for seat in small.spares))
    transport = cluster.transport()
    transport.fail_after(effect)
    with suppress(Killed):  # some runs have fewer effects
        converge(small, RunContext(transport, cluster.clock, cluster.prober()))
    cluster.clock.sleep(1)
    proved(small, cluster)
    assert [seat for seat in small.spares if cluster[seat].running] == []
    assert judge(small, cluster) == []
    assert lost(cluster, KEYS) == []


def test_a_server_that_has_left_and_runs_again_is_stopped_only_if_the_run_can_keep_it_down():
    cluster, small = with_leaving_shard()
    proved(small, cluster)
    server = cluster[small.spares[0]]
    cluster.start(server)

    without_hosts = proved(small, cluster)
    assert not without_hosts.changed
    assert "spare-refuses-clients" in codes(without_hosts)

    transport = cluster.transport()
    supervisor = FakeSupervisor(cluster, transport, product="valkey", version=server.version, settings=SETTINGS)
    outcome = converge(small, RunContext(transport, cluster.clock, supervisor=supervisor))
    assert Shutdown(server.seat) in outcome.first.steps
    assert not server.running


def test_a_leaving_server_of_another_service_is_left_running_with_a_warning():
    cluster, small = with_leaving_shard()
    cluster[small.spares[0]].settings["pidfile"] = "/run/redis/redis-server.pid"
    assert "spare-refuses-clients" in codes(proved(small, cluster))
    assert [seat for seat in small.spares if cluster[seat].running] == [small.spares[0]]


def test_a_spare_that_has_lost_its_data_directory_joins_again_once_a_client_has_asked_it():
    cluster, small = shrunk()
    spare = cluster[small.spares[0]]
    cluster.wipe(spare)
    assert ask_for_a_key(spare) == "CLUSTERDOWN"
    assert "spare-refuses-clients" not in codes(proved(small, cluster))
    assert ask_for_a_key(spare) == "MOVED"
    assert_all_redirect(small, cluster)


def test_spares_forget_a_member_that_was_reinstalled():
    cluster, small = shrunk()
    cluster.wipe(cluster[small.nodes[1]])
    proved(small, cluster)
    assert_all_redirect(small, cluster)


@pytest.mark.parametrize("replicas", [0, 1])
def test_spares_that_outlive_all_members_do_not_hold_up_a_new_cluster(replicas):
    cluster, small = shrunk(replicas)
    for seat in small.nodes:
        cluster.wipe(cluster[seat])
    cluster.clock.sleep(60)
    proved(small, cluster)
    assert judge(small, cluster) == []


@pytest.mark.parametrize(
    ("product", "version", "stay"),
    [("redis", "7.0.15", False), ("redis", "8.8.0", False), ("valkey", "7.2.11", False), ("valkey", "8.0.1", True)],
)
def test_spares_stay_only_if_the_engine_ignores_their_failure_reports(product, version, stay):
    large = topology(4, 1, product)
    cluster = FakeCluster.of(large, version=version, settings=SETTINGS)
    deploy(large, cluster)
    small = replace(topology(3, 1, product), spares=large.shards[3].members)
    proved(small, cluster)
    assert [cluster[seat].running for seat in small.spares] == [stay, stay]
    assert {len(cluster[seat].peers) for seat in small.nodes} == {7 if stay else 5}
    assert not proved(small, cluster).changed


def with_running_spares():
    """Redis with two spares that are members, as earlier releases have left it."""
    large = topology(4, 1, "redis")
    cluster = servers_for(large, settings=SETTINGS)
    small = replace(topology(3, 1, "redis"), spares=large.shards[3].members)
    deploy(small, cluster)
    member = cluster[small.nodes[0]].endpoint
    for seat in small.spares:
        execute(cluster[seat], Session(), [b"CLUSTER", b"MEET", member.host.encode(), b"%d" % member.port])
    cluster.clock.sleep(30)
    return cluster, small


def test_a_spare_that_clients_have_used_needs_consent_and_holds_up_nothing_else():
    cluster, small = with_running_spares()
    used, unused = (cluster[seat] for seat in small.spares)
    assert ask_for_a_key(used) == "MOVED"

    result = proved(replace(small, settings=(*small.settings, ("maxmemory-policy", "volatile-ttl"))), cluster)
    assert [(hazard.code, hazard.subject) for hazard in result.postponed] == [("disconnects-clients", used.seat.name)]
    assert "spare-in-cluster" in codes(result)
    assert not unused.running
    assert used.settings["maxmemory-policy"] == "volatile-ttl"
    assert ask_for_a_key(used) == "MOVED"

    assert not proved(small, cluster, "disconnects-clients").postponed
    assert not used.running
    assert judge(small, cluster) == []


def test_the_spares_of_this_run_need_no_consent():
    large = topology(4, 1, "redis")
    cluster, small = formed(large), replace(topology(3, 1, "redis"), spares=large.shards[3].members)
    cluster.clock.every(1.0, lambda: [ask_for_a_key(cluster[seat]) for seat in small.spares])
    assert not proved(small, cluster).postponed
    assert [seat for seat in small.spares if cluster[seat].running] == []


def with_stopped_spare_in_a_shard():
    """A cluster, a topology that has given a shard to its stopped spare, and that spare."""
    large = topology(4, 1, "redis")
    cluster, small = formed(large), replace(topology(3, 1, "redis"), spares=large.shards[3].members)
    deploy(small, cluster)
    (first, *others), (spare, other_spare) = small.shards, small.spares
    shards = (replace(first, members=(first.primary, spare)), *others)
    return cluster, replace(small, shards=shards, spares=(first.members[1], other_spare)), spare


def test_no_run_waits_for_a_stopped_spare():
    cluster, placed, _ = with_stopped_spare_in_a_shard()
    start = cluster.clock.now()
    assert not proved(placed, cluster).changed
    assert cluster.clock.now() - start < 5


def test_a_stopped_spare_is_not_taken_for_a_member_that_is_down():
    cluster, placed, spare = with_stopped_spare_in_a_shard()
    member, other_spare = placed.spares
    cluster.kill(cluster[member])
    cluster.clock.sleep(60)
    context = RunContext(cluster.transport(), cluster.clock)
    assert needed_spares(placed, context, (spare, other_spare), waits=False) == []
    with pytest.raises(ShardwrightError, match=f"- {member} "):
        deploy(placed, cluster)
