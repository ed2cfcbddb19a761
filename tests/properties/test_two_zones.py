"""Each shard is in two zones whenever there is room, and `primary_zone` decides roles, not members."""

from collections import Counter
from dataclasses import replace
from itertools import product

import pytest
from hypothesis import given
from tests.kit.examples import examples
from tests.kit.simulation.host_specs import host, spec, specs

from shardwright.app.environment import topology_of


def zones_of(topology):
    return [{seat.zone for seat in shard.members} for shard in topology.shards]


def has_room(wanted):
    servers = Counter(one.zone for one in wanted.hosts for _ in one.ports)
    return wanted.replicas > 0 and servers.total() - max(servers.values()) >= wanted.shards


@examples(100)
@given(specs())
def test_each_shard_is_in_two_zones_if_there_is_room(wanted):
    assert all(len(zones) > 1 for zones in zones_of(topology_of(wanted))) == has_room(wanted)


@pytest.mark.parametrize("replicas", [1, 2, 3])
def test_a_switch_between_two_uneven_sites_changes_no_members(replicas):
    layouts = 0
    for in_a, in_b, instances, shards in product(range(2, 9), range(2, 5), (1, 2), (3, 4)):
        hosts = [host(n, zone, instances=instances) for n, zone in enumerate("a" * in_a + "b" * in_b)]
        wanted = spec(shards, replicas, hosts)
        if len(hosts) * instances < wanted.nodes_wanted or not has_room(wanted):
            continue
        layouts += 1
        members = [set(shard.members) for shard in topology_of(wanted).shards]
        for zone in "ab":
            topology = topology_of(replace(wanted, primary_zone=zone))
            assert [set(shard.members) for shard in topology.shards] == members
            assert {shard.primary.zone for shard in topology.shards} == {zone}
    assert layouts > 20


def test_of_three_zones_each_shard_gets_the_primary_one():
    wanted = spec(3, 1, [host(n, zone) for n, zone in enumerate("aaabbbccc")])
    topology = topology_of(replace(wanted, primary_zone="c"))
    assert [shard.primary.zone for shard in topology.shards] == ["c"] * 3
    assert all(len(zones) == 2 for zones in zones_of(topology))
