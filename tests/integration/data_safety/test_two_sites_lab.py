"""Two sites on lab hosts, with a writer in each: planned switches, and splits that the promoted side must win."""

import re

import pytest
from tests.faults.power.servers import NAME, PASSWORD
from tests.faults.sites.deployment import Layout, two_sites
from tests.faults.sites.split import split
from tests.faults.wire import Connection

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1500)]
MODES = ("cluster", "sentinel")


def switch(sites, zone):
    copies = sites.full_copies()
    sites.primary_zone = zone
    with sites.applications() as applications:
        sites.succeed("deploy")
    assert (sites.zones_of_primaries(), sites.full_copies()) == ({zone}, copies)
    for application in applications:
        print(f"to {zone}: {len(application.keys)} writes, longest gap {application.gap:.2f} s")
        assert (bool(application.keys), application.errors, application.lost) == (True, [], 0)


def assert_wins(sites, far_site):
    result = split(sites, far_site, previews=far_site == "boots-early")  # a preview waits for the hosts, too
    print(result, *re.findall(r"when the missing hosts return.*", result.promotion))
    assert not result.problems, str(result)
    assert f"still missing: {', '.join(host.name for host in sites.far_hosts)}\n" in result.promotion


@pytest.mark.long
@pytest.mark.parametrize("mode", MODES)
def test_switch_and_back_then_lose_the_link_and_come_back(lab, tmp_path, mode):
    with two_sites(lab, tmp_path, Layout(mode, primary_zone="a")) as sites:
        assert sites.zones_of_primaries() == {"a"}
        switch(sites, "b")
        switch(sites, "a")
        assert_wins(sites, "fails-over")
        assert sites.zones_of_primaries() == {"b"}
        switch(sites, "a")
        assert "nothing was changed" in sites.succeed("deploy")


# Each mode meets each engine, and a far site that runs or boots. In the test above, that site fails over.
@pytest.mark.long
@pytest.mark.parametrize(
    ("layout", "far_site"),
    [
        (Layout(), "runs"),
        (Layout(engine="redis-7.0", zones="aaccbb"), "fails-over"),
        (Layout(engine="valkey-8.0", primary_zone="a"), "boots-early"),
        (Layout("sentinel", "aab", "a"), "boots-early"),
        (Layout("sentinel", "aab", "b", engine="redis-7.0"), "runs"),
        (Layout("sentinel", "aabb", "a", engine="valkey-8.0"), "boots-late"),
    ],
    ids=str,
)
def test_the_chosen_side_wins_every_shard(lab, tmp_path, layout, far_site):
    with two_sites(lab, tmp_path, layout) as sites:
        assert_wins(sites, far_site)


@pytest.mark.long
@pytest.mark.parametrize("layout", [Layout("sentinel", "aab", "a"), Layout(primary_zone="a")], ids=str)
def test_the_chosen_side_still_wins_after_a_power_cut_in_both_sites(lab, tmp_path, layout):
    with two_sites(lab, tmp_path, layout, "ext4") as sites:
        assert_wins(sites, "power-cut")


@pytest.mark.long
@pytest.mark.parametrize("layout", [Layout("cluster", "bbaaa", "a"), Layout("sentinel", "bbaa", "a")], ids=str)
def test_maintenance_leaves_the_primaries_in_their_zone(lab, tmp_path, layout):
    with two_sites(lab, tmp_path, layout) as sites:
        if sites.sharded:
            sites.replicas = 2
            sites.succeed("deploy")
        shards = sites.all.shards()
        primary = next(one for one in shards if any(sites.zones[address] == "a" for address, _ in shards[one]))
        sites.host_at(primary).exec(["systemctl", "restart", f"shardwright-{NAME}@{primary[1]}"])
        assert (sites.zones_of_primaries(), primary in sites.all.primaries()) == ({"a"}, False)
        sites.succeed("restart")
        assert sites.zones_of_primaries() == {"a"}
        assert_servers_know_their_zones(sites)


@pytest.mark.long
def test_the_hint_gives_each_shard_its_second_site(lab, tmp_path):
    with two_sites(lab, tmp_path, Layout()) as sites, sites.applications() as applications:
        # Two hosts turn out to stand in the other site.
        (first, (first_replica,)), (second, (second_replica,)), _ = sites.all.shards().items()
        sites.zones |= {first[0]: "a", first_replica[0]: "a", second[0]: "b", second_replica[0]: "b"}
        shards = sites.all.shards()
        output = sites.succeed("deploy")
        assert (sites.all.shards(), "losing a loses a shard" in output, "] restart" in output) == (shards, True, False)
        assert_servers_know_their_zones(sites)
        option = re.search(r"hint: shardwright deploy \. (\S+)", output.partition("[domain-shared]")[2])[1]
        code, output = sites.command("deploy", option)
        assert (code, "--allow drops-last-replica" in output, sites.all.shards()) == (4, True, shards), output
        assert "[domain-shared]" not in sites.succeed("deploy", option, "--allow", "drops-last-replica")
        for primary, (replica,) in sites.all.shards().items():
            assert sites.zones[primary[0]] != sites.zones[replica[0]]
    assert [(one.errors, one.lost) for one in applications] == [([], 0)] * 2


def assert_servers_know_their_zones(sites):
    for place in sites.all.places:
        with Connection(place, PASSWORD) as server:
            assert server.info("server")["availability_zone"] == sites.zones[place[0]]
