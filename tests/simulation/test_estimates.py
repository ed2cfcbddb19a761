"""The estimate for servers that don't run yet, compared with what the run then does to the servers of a cluster."""

from dataclasses import dataclass

import pytest
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.simulation.simulations import VERSIONS
from tests.simulation.written_keys import lost, write

from shardwright.app.environment import read, topology_of
from shardwright.errors import PlanError, ServersSilent
from shardwright.members.run_context import RunContext
from shardwright.model.new_processes import NewProcesses
from shardwright.model.plan import Failover, Forget, Promote, Replicate
from shardwright.model.slot_steps import MigrateSlots
from shardwright.modes.cluster.control.growth import needed_spares
from shardwright.modes.cluster.control.run import form_and_verify, preview_plan
from shardwright.platforms.hosts.seats import seats_of

KEYS = {f"key-{number}": "value" for number in range(60)}


def spec_of(numbers, shards=3, replicas=1, leaving=(), instances=1, zones=0, engine="valkey"):
    hosts = []
    for number in numbers:
        host = {"name": f"h{number}", "address": f"10.0.0.{number + 1}", "leaving": number in leaving}
        hosts.append(host | {"instances": instances} | ({"zone": f"z{number % zones}"} if zones else {}))
    fields = {"name": "c", "engine": engine, "hosts": hosts, "shards": shards, "replicas": replicas}
    return read(fields | {"security": {"open": True}, "settings": {"cluster-node-timeout": 2000}}).spec


def context_of(cluster, allowed=()):
    return RunContext(cluster.transport(), cluster.clock, cluster.prober(), allowed=allowed)


def deploy(cluster, spec, allowed=()):
    result = form_and_verify(topology_of(spec), context_of(cluster, allowed), canary=False)
    assert result.report.healthy, result.report.findings


def formed(spec):
    product = spec.engine.product.value
    cluster = FakeCluster(seats_of(spec), product=product, version=VERSIONS[product])
    deploy(cluster, spec)
    write(cluster, KEYS)
    cluster.clock.sleep(2)
    return cluster


def bare_servers(cluster, spec):
    """The servers of the hosts that are new in the spec. They don't run yet."""
    servers = [cluster.add(seat) for seat in seats_of(spec) if seat not in cluster.seats]
    for server in servers:
        cluster.kill(server)
    return servers


def estimate_of(cluster, spec, new):
    return preview_plan(topology_of(spec), context_of(cluster), NewProcesses([server.seat.name for server in new]))


@dataclass
class Memory:
    """Which server has which slots, keys and primary, by the servers' own memory."""

    slots: dict
    keys: dict
    primaries: dict

    @classmethod
    def of(cls, cluster):
        running = [server for server in cluster.servers if server.running]
        seats = {server.id: server.seat for server in running}
        slots = {server.seat: server.owned for server in running if server.owned}
        keys = {server.seat: set(server.store.values()) for server in running if server.owned}
        return cls(slots, keys, {one.seat: seats.get(one.myself.primary_id) for one in running if one.myself.replica})

    def after(self, steps):
        """The slots and primaries if exactly these steps are taken."""
        slots, primaries = dict(self.slots), dict(self.primaries)
        for step in steps:
            if isinstance(step, MigrateSlots):
                slots[step.node] &= ~step.slots.mask
                slots[step.target] = slots.get(step.target, 0) | step.slots.mask
                primaries.pop(step.target, None)
            elif isinstance(step, Replicate):
                primaries[step.node] = step.primary
            elif isinstance(step, Failover):
                slots[step.node] = slots.pop(step.primary)
                primaries = {seat: step.node if old == step.primary else old for seat, old in primaries.items()}
                primaries[step.primary] = primaries.pop(step.node)
        return {seat: owned for seat, owned in slots.items() if owned}, primaries


def assert_comes_true(cluster, spec, new):
    """Make the estimate, start the new servers, and deploy with only its consents. Returns the estimate."""
    estimate = estimate_of(cluster, spec, new)
    before = Memory.of(cluster)
    for server in new:
        cluster.start(server)
    real_hazards = preview_plan(topology_of(spec), context_of(cluster)).made.hazards
    deploy(cluster, spec, [hazard.code for hazard in estimate.made.hazards])

    after, leaving = Memory.of(cluster), [seat for seat in seats_of(spec) if seat.leaving]
    slots, primaries = before.after(estimate.made.steps)
    assert after.slots == slots
    assert after.primaries == {seat: primary for seat, primary in primaries.items() if seat not in leaving}
    assert estimate.made.hazards == real_hazards
    assert lost(cluster, KEYS) == []
    return estimate


SIX, THREE_HOSTS = {"numbers": range(6)}, {"numbers": range(3), "instances": 2}
GROWTHS = {
    "a shard": (SIX, {"numbers": range(8), "shards": 4}),
    "a shard on Redis": (SIX | {"engine": "redis"}, {"numbers": range(8), "shards": 4}),
    "a shard on a fourth host": (THREE_HOSTS, {"numbers": range(4), "shards": 4}),
    "a shard on more ports": (THREE_HOSTS, {"instances": 3, "shards": 4}),
    "shards in zones": (SIX | {"zones": 3}, {"numbers": range(10), "shards": 5}),
    "more replicas": (SIX, {"numbers": range(9), "replicas": 2}),
    "first replicas": ({"numbers": range(3), "replicas": 0}, {"numbers": range(6), "replicas": 1}),
    "a shard and more replicas": (THREE_HOSTS, {"numbers": range(6), "shards": 4, "replicas": 2}),
    "a host for one that leaves": (SIX, {"numbers": range(7), "leaving": [0]}),
    "a host with two servers for one that leaves": (THREE_HOSTS, {"numbers": range(4), "leaving": [1]}),
    "replicas become shards": (SIX, {"numbers": range(7), "shards": 7, "replicas": 0}),
    "most slots move": (SIX, {"numbers": range(14), "shards": 7}),
}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("growth", GROWTHS)
def test_a_growth_does_what_its_estimate_says(growth):
    old, edit = GROWTHS[growth]
    cluster, spec = formed(spec_of(**old)), spec_of(**old | edit)
    assert_comes_true(cluster, spec, bare_servers(cluster, spec))


def test_the_estimate_counts_the_slots_and_keys_that_a_new_shard_gets():
    cluster, spec = formed(spec_of(range(6))), spec_of(range(8), shards=4)
    new = bare_servers(cluster, spec)
    total = assert_comes_true(cluster, spec, new).price.total
    (primary,) = [server for server in new if server.owned]
    assert total.slots == primary.owned.bit_count() == 4096
    assert total.keys == len(primary.store) > 0
    assert total.bytes > 0


def test_the_estimate_has_the_consent_for_most_slots():
    cluster, spec = formed(spec_of(range(6))), spec_of(range(14), shards=7)
    hazards = estimate_of(cluster, spec, bare_servers(cluster, spec)).made.hazards
    assert [hazard.code for hazard in hazards] == ["moves-most-slots"]


@pytest.mark.parametrize("shape", [{"shards": 4}, {"replicas": 2}], ids=["a shard", "more replicas"])
def test_a_growth_onto_stopped_spares_does_what_its_estimate_says(shape):
    cluster, spec = formed(spec_of(range(9), engine="redis")), spec_of(range(9), engine="redis", **shape)
    spares = [server for server in cluster.servers if not server.peers]
    for server in spares:
        cluster.kill(server)
    needed = needed_spares(topology_of(spec), context_of(cluster), [server.seat for server in spares], waits=False)
    estimate = assert_comes_true(cluster, spec, [cluster[seat] for seat in needed])
    assert estimate.price.total.slots or estimate.price.total.copies


@pytest.mark.parametrize("seconds_ago", [0, 30])
@pytest.mark.parametrize(("old", "host"), [(SIX, 0), (SIX, 5), (THREE_HOSTS, 0)])
def test_a_replaced_host_gets_what_its_estimate_says(old, host, seconds_ago):
    cluster = formed(spec_of(**old))
    for server in cluster.servers:
        if server.seat.host == f"h{host}":
            cluster.kill(server, host_lost=True)
    cluster.clock.sleep(seconds_ago)
    spec = spec_of(**old | {"numbers": [9 if number == host else number for number in old["numbers"]]})
    new = bare_servers(cluster, spec)
    estimate = assert_comes_true(cluster, spec, new)
    assert estimate.price.total.copies == len(new)
    assert estimate.price.total.seconds > 70  # the wait for the old servers


def reinstalled(cluster, *hosts):
    servers = [server for server in cluster.servers if server.seat.host in hosts]
    for server in servers:
        cluster.kill(server)
    cluster.clock.sleep(30)
    for server in servers:
        cluster.wipe(server)
        cluster.kill(server)
    return servers


def test_a_reinstalled_host_gets_what_its_estimate_says():
    spec = spec_of(**THREE_HOSTS)
    cluster = formed(spec)
    estimate = assert_comes_true(cluster, spec, reinstalled(cluster, "h0"))
    assert estimate.price.total.copies == 2
    assert estimate.price.total.seconds < 70  # no old server can come back at these addresses


def test_the_estimate_promotes_replicas_that_have_no_majority():
    spec = spec_of(range(6))
    cluster = formed(spec)
    primaries = [server for server in cluster.servers if server.owned][:2]
    heirs = {one.seat for one in cluster.servers if one.myself.primary_id in {server.id for server in primaries}}
    new = reinstalled(cluster, *(server.seat.host for server in primaries))
    steps = estimate_of(cluster, spec, new).made.steps
    assert {step.node for step in steps if isinstance(step, Promote)} == heirs


def test_the_estimate_asks_before_it_gives_up_a_shard_without_a_copy():
    spec = spec_of(range(3), replicas=0)
    cluster = formed(spec)
    estimate = estimate_of(cluster, spec, reinstalled(cluster, "h0"))
    assert [hazard.code for hazard in estimate.made.hazards] == ["loses-shard"]
    assert any(isinstance(step, Forget) for step in estimate.made.steps)


def test_there_is_no_estimate_while_another_member_is_down():
    cluster, spec = formed(spec_of(range(6))), spec_of(range(8), shards=4)
    cluster.kill(cluster.servers[5])
    with pytest.raises(ServersSilent):
        estimate_of(cluster, spec, bare_servers(cluster, spec))


def test_no_host_is_installed_in_place_of_one_that_still_serves():
    cluster, spec = formed(spec_of(range(6))), spec_of(range(1, 7))
    with pytest.raises(PlanError, match="belongs-to-another-cluster"):
        estimate_of(cluster, spec, bare_servers(cluster, spec))
