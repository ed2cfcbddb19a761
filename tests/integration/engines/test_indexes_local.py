"""Search indexes through moves, handovers and imports on real servers. `search.c` stands in for RediSearch."""

from __future__ import annotations

import pytest
import redis
from tests.kit.engines.modules import build_search
from tests.kit.engines.releases import release_or_skip
from tests.kit.projects.own_servers import CLUSTER, SENTINELS, SINGLE, own_servers
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(900)]
KEYS = [f"key-{number}" for number in range(200)]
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
    assert "expected to bring indexes along" in run(site, "deploy", exits=4)
    run(site, "deploy", *CONSENT)
    new = site.ports[3]
    assert indexes(site, new) == {"books"}
    assert site.at(new).dbsize() > 0
    assert "cmdstat_restore-asking" not in site.at(new).info("commandstats")
    assert stored_keys(site) == sorted(KEYS)


@pytest.mark.long
def test_a_drained_shard_is_not_taken_for_one_with_keys_while_its_module_defers_their_deletion(site):
    modules = three_shards_of_redis(site, 80_800)
    shards(site, 4, modules)
    run(site, "deploy", *CONSENT)
    site.describe(4, f"shards: 3\nreplicas: 0\nspread: none\nbus_offset: 10\n{modules}")
    run(site, "deploy", "--allow", "disconnects-clients")
    owners = [port for port in site.ports if port != site.ports[3]]
    assert sum(site.at(port).dbsize() for port in owners) == len(KEYS)
    assert "trim is disabled by module" in site.log(site.ports[3])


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


@pytest.mark.long
@pytest.mark.parametrize(("servers", "fields"), [(6, CLUSTER), (3, SENTINELS)], ids=["cluster", "sentinel"])
def test_a_replica_without_the_index_is_named_and_synced_before_it_takes_over(site, servers, fields):
    site.describe(servers, f"{fields}\n{search(site, 21_020)}")
    run(site, "deploy")
    create(site, "books")
    primaries = site.primary_ports()
    replica = next(port for port in site.ports if port not in primaries)
    wait_for(lambda: indexes(site, replica))
    site.at(replica).execute_command("SEARCH.FORGET", "books")

    printed = run(site, "verify", exits=1)
    assert f"here:{replica} differs from its primary" in printed
    assert "it lacks the search index 'books'" in printed
    assert "recopies-replica" in run(site, "restart", exits=4)
    assert site.primary_ports() == primaries

    run(site, "restart", "--allow", "recopies-replica")
    assert [indexes(site, port) for port in site.ports] == [{"books"}] * servers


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
