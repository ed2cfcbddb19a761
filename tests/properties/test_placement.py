"""What every placement must have, whatever the hosts: asserted on topologies, never on how they came about."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from itertools import permutations

from hypothesis import assume, given
from hypothesis import strategies as st
from tests.kit.examples import examples
from tests.kit.simulation.host_specs import FIRST_PORT, host, spec, specs

from shardwright.app.environment import topology_of
from shardwright.model.seat import Seat
from shardwright.modes.cluster.topology import Topology
from shardwright.spec.model import ClusterSpec, Domain, EngineChoice, Persistence, Product


@st.composite
def even_specs(draw: st.DrawFn) -> ClusterSpec:
    """Three zones of equal size in any order, hosts of one instance, every instance used."""
    replicas, shards = draw(st.integers(0, 2)), 3 * draw(st.integers(1, 6))
    hosts = [host(n, "abc"[n % 3]) for n in range(shards * (1 + replicas))]
    draw(st.randoms(use_true_random=False)).shuffle(hosts)
    return spec(shards, replicas, hosts, Domain.ZONE)


def domain(node: Seat, level: Domain) -> tuple[str, ...]:
    return {
        Domain.ZONE: (node.zone,),
        Domain.RACK: (node.zone, node.rack),
        Domain.HOST: (node.host,),
        Domain.NONE: (node.name,),
    }[level]


def possible(wanted: ClusterSpec, level: Domain) -> bool:
    """No more than a bound: a domain serves each shard at most once. That it is enough is what the test shows."""
    nodes = [Seat(f"{h.name}:1", h.name, h.zone, h.rack) for h in wanted.hosts for _ in h.ports]
    sizes = Counter(domain(n, level) for n in nodes) if level is not Domain.NONE else Counter({(): len(nodes)})
    needed = wanted.shards * (1 + wanted.replicas)
    return level is Domain.NONE or sum(min(size, wanted.shards) for size in sizes.values()) >= needed


def apart(topology: Topology, level: Domain) -> bool:
    return all(len({domain(m, level) for m in s.members}) == len(s.members) for s in topology.shards)


@given(specs())
def test_shape(wanted: ClusterSpec) -> None:
    topology = topology_of(wanted)
    assert [len(s.members) for s in topology.shards] == [1 + wanted.replicas] * wanted.shards
    assert len({s.name for s in topology.shards}) == wanted.shards
    assert len(set(topology.nodes)) == len(topology.nodes)
    offered = {(h.name, f"{h.name}:{p}", h.zone, h.rack) for h in wanted.hosts for p in h.ports}
    used = {(n.host, n.name, n.zone, n.rack) for n in topology.nodes}
    assert used <= offered


@given(specs())
def test_quotas(wanted: ClusterSpec) -> None:
    quotas = [s.quota for s in topology_of(wanted).shards]
    assert sum(quotas) == 16_384
    assert max(quotas) - min(quotas) <= 1


@given(specs())
def test_deterministic(wanted: ClusterSpec) -> None:
    assert topology_of(wanted) == topology_of(replace(wanted, hosts=tuple(replace(h) for h in wanted.hosts)))


@given(specs())
@examples(400)
def test_domains_are_kept_apart_wherever_that_is_possible(wanted: ClusterSpec) -> None:
    topology = topology_of(wanted)
    for level in (Domain.HOST, Domain.RACK, Domain.ZONE):
        if possible(wanted, level):
            assert apart(topology, level)


@given(specs())
def test_ports_of_a_host_are_used_in_order(wanted: ClusterSpec) -> None:
    used: dict[str, list[int]] = {}
    for node in topology_of(wanted).nodes:
        used.setdefault(node.host, []).append(int(node.name.rpartition(":")[2]))
    assert all(sorted(ports) == list(range(FIRST_PORT, FIRST_PORT + len(ports))) for ports in used.values())


@given(st.integers(3, 8), st.integers(0, 2), st.integers(1, 3), st.integers(0, 4))
def test_equal_hosts_get_equal_load(shards: int, replicas: int, instances: int, spare: int) -> None:
    size = shards * (1 + replicas)
    hosts = max(-(-size // instances), 1 + replicas) + spare
    topology = topology_of(spec(shards, replicas, [host(n, instances=instances) for n in range(hosts)]))
    servers = Counter(n.host for n in topology.nodes)
    primaries = Counter(s.primary.host for s in topology.shards)
    assert max(servers.values()) - min(servers[f"h{n}"] for n in range(hosts)) <= 1
    assert max(primaries.values()) <= -(-shards // min(hosts, size))


@given(
    st.integers(3, 9), st.integers(0, 2), st.integers(1, 4), st.sampled_from(["aaabbbccc", "abcabcabc", "ccbbbacaa"])
)
def test_zones_with_room_to_spare_are_used_evenly(shards: int, replicas: int, instances: int, zones: str) -> None:
    assume(shards * (1 + replicas) <= len(zones) * instances)
    topology = topology_of(
        spec(shards, replicas, [host(n, z, instances=instances) for n, z in enumerate(zones)], Domain.ZONE)
    )
    servers = Counter({z: sum(n.zone == z for n in topology.nodes) for z in "abc"})
    primaries = Counter({z: sum(s.primary.zone == z for s in topology.shards) for z in "abc"})
    for counted in (servers, primaries):
        assert max(counted.values()) - min(counted.values()) <= 1


@given(even_specs())
def test_equal_zones_lead_equally_often_and_any_may_die(wanted: ClusterSpec) -> None:
    topology = topology_of(wanted)
    primaries = Counter(s.primary.zone for s in topology.shards)
    assert set(primaries.values()) == {wanted.shards // 3}
    assert max(Counter(s.primary.host for s in topology.shards).values()) == 1
    for lost in "abc":
        alive = sum(s.primary.zone != lost for s in topology.shards)
        assert alive > wanted.shards / 2
        assert wanted.replicas == 0 or all(any(m.zone != lost for m in s.members) for s in topology.shards)


@given(specs())
def test_no_zone_leads_a_majority_where_another_choice_of_leaders_would_avoid_it(wanted: ClusterSpec) -> None:
    """Against trying every choice: the balance over zones is the best that these members allow."""
    assume((1 + wanted.replicas) ** wanted.shards <= 4_096)
    topology = topology_of(wanted)
    choices = [[]]
    for shard in topology.shards:
        choices = [[*chosen, m.zone] for chosen in choices for m in shard.members]
    best = min(max(Counter(chosen).values()) for chosen in choices)
    assert max(Counter(s.primary.zone for s in topology.shards).values()) == best


@given(st.integers(3, 12), st.integers(0, 2), st.integers(1, 9), st.sampled_from([1, 3]))
def test_appended_hosts_leave_the_shards_alone(shards: int, replicas: int, more: int, zones: int) -> None:
    """Hosts of one instance in zones by turns: neither spare hosts nor further shards move a member."""
    size = 1 + replicas

    def placed(count: int, hosts: int) -> list[frozenset[str]]:
        topology = topology_of(spec(count, replicas, [host(n, "abc"[n % zones]) for n in range(hosts)]))
        return [frozenset(m.name for m in s.members) for s in topology.shards]

    before = placed(shards, shards * size)
    assert placed(shards, shards * size + more) == before
    assert placed(shards + more, (shards + more) * size)[:shards] == before


def test_each_zone_gets_a_primary_in_any_order_of_hosts() -> None:
    for zones in ("abcabc", "aabbcc", "cbabca"):
        topology = topology_of(spec(3, 1, [host(n, z) for n, z in enumerate(zones)], Domain.ZONE))
        assert sorted(s.primary.zone for s in topology.shards) == ["a", "b", "c"]
        assert apart(topology, Domain.ZONE)


@given(st.integers(4, 12), st.integers(2, 3))
def test_what_a_host_leaves_behind_is_taken_over_by_several(hosts: int, instances: int) -> None:
    """Hardly two hosts share more than one shard, or one would have to carry all of the other's load.

    Dealing hosts out in order may leave the last two to each other, so two repetitions in all are granted.
    """
    assume(hosts * instances % 2 == 0)
    topology = topology_of(spec(hosts * instances // 2, 1, [host(n, instances=instances) for n in range(hosts)]))
    pairs = Counter(frozenset(m.host for m in s.members) for s in topology.shards)
    assert sum(n - 1 for n in pairs.values()) <= 2


def test_uneven_hosts_in_any_order_get_a_layout() -> None:
    """Two big hosts and two small ones fit only if the big ones are in every shard."""
    for sizes in set(permutations([3, 1, 1, 1])):
        topology = topology_of(spec(3, 1, [host(n, instances=k) for n, k in enumerate(sizes)]))
        assert apart(topology, Domain.HOST)


def test_persistence_fields_become_directives() -> None:
    given_settings = (("cluster-node-timeout", "5000"), ("maxmemory", "1gb"))
    wanted = replace(
        spec(3, 0, [host(n) for n in range(3)]),
        settings=given_settings,
        persistence=Persistence(aof=False, fsync="always", save=((60, 1),)),
        engine=EngineChoice(Product.BUNDLED, "9.1"),
    )
    topology = topology_of(wanted)
    assert dict(topology.live) == {
        "cluster-node-timeout": "5000",
        "cluster-replica-no-failover": "no",
        "repl-diskless-sync-delay": "5",
    }
    assert dict(topology.settings) == {
        "appendfsync": "always",
        "appendonly": "no",
        "cluster-allow-replica-migration": "no",
        "maxmemory": "1gb",
        "save": "60 1",
    }
    assert (topology.product, topology.versions, topology.spread) == ("valkey", "9.1", "host")
