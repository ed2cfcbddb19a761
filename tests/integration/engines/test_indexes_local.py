"""Search indexes through moves, handovers and imports on real servers. `search.c` stands in for RediSearch."""

from __future__ import annotations

import subprocess

import pytest
import redis
from tests.kit.engines.modules import build_search
from tests.kit.engines.releases import release_or_skip
from tests.kit.projects.own_servers import CLUSTER, SENTINELS, SINGLE, own_servers
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(900)]
KEYS = [f"key-{number}" for number in range(200)]
TWO_REPLICAS = CLUSTER.replace("replicas: 1", "replicas: 2")
CONSENT = ("--allow", "loses-indexes")


@pytest.fixture
def site(tmp_path):
    with own_servers(tmp_path) as servers:
        yield servers


def search(site, version):
    """The field `modules`, with this version of the stand-in."""
    return f"modules: [{{name: search, path: {build_search(site.directory / 'search.so', version)}}}]"


def shards(site, number, modules):
    site.describe(number, f"shards: {number}\nreplicas: 0\nspread: none\nbus_offset: 10\n{modules}")


def run(site, *words, exits=0):
    """What the verb prints, in one line."""
    result = site.verb(*words)
    assert result.code == exits, result
    return " ".join((result.out + result.err).split())


def create(site, *names):
    for port in site.primary_ports():
        for name in names:
            site.at(port).execute_command("FT.CREATE", name, "SCHEMA", "title", "TEXT")


def indexes(site, port):
    return set(site.at(port).execute_command("FT._LIST"))


def fill(site):
    for key in KEYS:
        try:
            site.at(site.ports[0]).set(key, key)
        except redis.exceptions.MovedError as moved:
            site.at(moved.port).set(key, key)


def stored_keys(site):
    return sorted(key for port in site.primary_ports() for key in site.at(port).keys("key-*"))


def three_shards_of_redis(site, version):
    """Redis 8.8 with keys and the index `books`. Returns the field `modules`."""
    site.engine = f"{{product: redis, program: {release_or_skip('redis', '8.8')}}}"
    modules = search(site, version)
    shards(site, 3, modules)
    run(site, "deploy")
    create(site, "books")
    fill(site)
    return modules


@pytest.mark.covers("an atomic move with a search index")
def test_a_new_shard_of_redis_8_gets_the_index_with_its_slots(site):
    shards(site, 4, three_shards_of_redis(site, 80_800))
    run(site, "deploy")
    new = site.ports[3]
    assert indexes(site, new) == {"books"}
    assert site.at(new).dbsize() > 0
    assert site.at(new).info("commandstats")["cmdstat__FT._RESTOREIFNX"]["calls"] == 1
    assert stored_keys(site) == sorted(KEYS)

    # The module writes no command for the index, so only a new base of the append-only file can have it.
    (base,) = site.base.glob(f"**/{new}/**/*.base.rdb")
    assert b"books" in base.read_bytes()


@pytest.mark.long
def test_a_drained_shard_sends_no_index_to_shards_that_have_it(site):
    modules = three_shards_of_redis(site, 80_800)
    shards(site, 4, modules)
    run(site, "deploy")
    site.describe(4, f"shards: 3\nreplicas: 0\nspread: none\nbus_offset: 10\n{modules}")
    run(site, "deploy", "--allow", "disconnects-clients")
    owners = [port for port in site.ports if port != site.ports[3]]
    assert sum(site.at(port).dbsize() for port in owners) == len(KEYS)
    for port in owners:
        assert "cmdstat__FT._RESTOREIFNX" not in site.at(port).info("commandstats")


@pytest.mark.long
def test_a_new_shard_and_its_replica_keep_the_index_through_a_stop_and_a_start(site):
    site.engine = f"{{product: redis, program: {release_or_skip('redis', '8.8')}}}"
    fields = f"{CLUSTER}\n{search(site, 80_800)}"
    site.describe(6, fields)
    run(site, "deploy")
    create(site, "books")
    site.describe(8, fields.replace("shards: 3", "shards: 4"))
    run(site, "deploy")
    for port in site.ports:  # with a ping each second, the stop may never see all replicas level with their primaries
        site.at(port).config_set("repl-ping-replica-period", 10)
    run(site, "stop", "--allow", "stops-servers")
    run(site, "start")
    assert [indexes(site, port) for port in site.ports] == [{"books"}] * 8


@pytest.mark.long
def test_a_shard_without_the_index_fails_the_proof_until_the_hint_is_followed(site):
    shards(site, 4, three_shards_of_redis(site, 21_020))
    assert "key by key" in run(site, "deploy", exits=4)
    printed = run(site, "deploy", *CONSENT, exits=1)
    assert f"here:{site.ports[3]} lacks the search index 'books'" in printed
    assert "FT.DROPINDEX" in printed
    assert stored_keys(site) == sorted(KEYS)

    before = site.at(site.ports[0]).info()["run_id"]
    assert "[indexes-differ]" in run(site, "restart", "--allow", "restarts-without-replica", exits=1)
    assert site.at(site.ports[0]).info()["run_id"] != before

    for port in site.ports[:3]:
        site.at(port).execute_command("FT.DROPINDEX", "books")
    create(site, "books")
    run(site, "verify")


def shard_with_index(site, servers, fields):
    """Deploy, and create the index `books`. Returns the port of one primary, and those of its replicas."""
    site.describe(servers, fields)
    run(site, "deploy")
    create(site, "books")
    wait_for(lambda: all(indexes(site, port) for port in site.ports))
    primary = site.primary_ports()[0]
    return primary, sorted(int(port) for _, port, _ in site.at(primary).role()[2])


@pytest.mark.long
@pytest.mark.parametrize(("servers", "fields"), [(6, CLUSTER), (3, SENTINELS)], ids=["cluster", "sentinel"])
def test_if_no_replica_has_the_index_one_is_synced_before_it_takes_over(site, servers, fields):
    fields += f"\n{search(site, 21_020)}"
    primary, replicas = shard_with_index(site, servers, fields)
    for replica in replicas:
        site.at(replica).execute_command("SEARCH.FORGET", "books")

    site.describe(servers, fields, "hz: 11")
    printed = run(site, "deploy", exits=1)
    assert f"here:{replicas[0]} differs from its primary here:{primary}: it lacks the search index 'books'" in printed
    assert site.at(primary).config_get("hz") == {"hz": "11"}

    restart = ("restart", f"here:{primary}")
    assert "recopies-replica" in run(site, *restart, exits=4)
    assert primary in site.primary_ports()

    # A second replica keeps its data during that sync. Its new primary does not send it the index.
    run(site, *restart, "--allow", "recopies-replica", exits=len(replicas) - 1)
    assert replicas[0] in site.primary_ports()
    assert indexes(site, replicas[0]) == {"books"}

    run(site, "deploy", "--allow", "recopies-replica")
    assert [indexes(site, port) for port in site.ports] == [{"books"}] * servers


@pytest.mark.long
@pytest.mark.parametrize(("servers", "fields"), [(9, TWO_REPLICAS), (3, SENTINELS)], ids=["cluster", "sentinel"])
def test_the_stop_of_a_primary_hands_over_to_the_replica_that_has_the_index(site, servers, fields):
    primary, (lacking, complete) = shard_with_index(site, servers, f"{fields}\n{search(site, 21_020)}")
    site.at(lacking).execute_command("SEARCH.FORGET", "books")
    assert f"here:{lacking} differs from its primary" in run(site, "verify", exits=1)

    # One handover could pass by chance.
    guard = site.base / f"prefix/{site.name}/shardwright-guard"
    for old, new in ((primary, complete), (complete, primary)):
        subprocess.run([guard, "handover", str(old)], check=True, timeout=120)
        assert new in site.primary_ports()
        assert lacking not in site.primary_ports()
        wait_for(lambda new=new: len(site.at(new).role()[2]) == 2)
        run(site, "deploy", exits=1)  # it waits until all agree


@pytest.mark.long
def test_imports_and_restores_name_the_indexes_that_the_target_lacks(site):
    site.describe(1, f"{SINGLE}\n{search(site, 21_020)}")
    run(site, "deploy")
    create(site, "books", "films")
    fill(site)
    run(site, "backup create", "--to", "backups")
    server = site.at(site.ports[0])
    server.flushall()
    create(site, "songs", "users")

    snapshots = str(next(site.directory.glob("backups/**/*.rdb")).parent)
    restore = ("restore", "--from", "backups", "--into", "running", "--allow", "serves-partial-data")
    assert "lacks the search indexes 'books', 'films'" in run(site, *restore, exits=4)
    assert "lacks the search indexes 'books', 'films'" in run(site, "import", "--from", snapshots, exits=4)
    assert stored_keys(site) == []

    create(site, "books", "films")
    run(site, "import", "--from", snapshots)
    assert stored_keys(site) == sorted(KEYS)
