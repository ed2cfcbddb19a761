"""A cache that lives at `maxmemory` is backed up, and comes back with the same `cluster.yml`."""

import json
import re
import shutil

import pytest
from tests.kit.conditions.full_shards import CACHE, evicted, fill_cache, value_of
from tests.kit.engines.releases import release_or_skip
from tests.kit.projects.environments import client
from tests.kit.projects.local_cluster import claimed

pytestmark = pytest.mark.engine
long = pytest.mark.long
SETTINGS = {**CACHE, "repl-diskless-sync-delay": 0}


def write_spec(local, engine, shards, replicas):
    """Without `shards`, a standalone server."""
    local.ports = list(range(local.ports[0], local.ports[0] + max(1, shards) * (1 + replicas)))
    text = local.spec(f"settings: {json.dumps(SETTINGS)}")
    if shards:
        text = text.replace("shards: 3\nreplicas: 1", f"shards: {shards}\nreplicas: {replicas}")
    else:
        text = text.replace("shards: 3\nreplicas: 1\nspread: none", "mode: standalone").replace("bus_offset: 10\n", "")
    if engine != "bundled":
        text = text.replace("bundled", f"{{product: redis, program: {release_or_skip('redis', engine)}}}")
    local.write(text)


def primaries(local):
    servers = [client("127.0.0.1", port) for port in local.ports]
    return [server for server in servers if server.info("replication")["role"] == "master"]


def succeeds(local, *words):
    result = local.shardwright(*words)
    assert result.code == 0, result
    return " ".join(result.out.split())


def back_up_full_cache(local):
    """Returns its keys."""
    succeeds(local, "deploy", ".")
    for primary in primaries(local):
        fill_cache(primary)
    succeeds(local, "backup", ".", "--to", "backups")
    return keys_of(local)


def keys_of(local):
    return {key for primary in primaries(local) for key in primary.scan_iter("full:*", count=500)}


def lose_everything(local):
    local.end()
    shutil.rmtree(local.base)


def assert_back(local, keys, least):
    """No key is missing that the servers have not evicted, and none is wrong."""
    left = keys_of(local)
    assert len(keys - left) <= sum(map(evicted, primaries(local)))
    assert len(left) > least * len(keys)
    for primary in primaries(local):
        assert all(primary.get(key) in (None, value_of(key)) for key in primary.scan(match="full:*", count=200)[1])


@pytest.mark.parametrize(
    ("engine", "shards", "replicas"),
    [
        ("bundled", 3, 0),
        ("bundled", 3, 1),
        ("7.0", 3, 1),
        ("8.8", 0, 0),
    ],
)
@long
def test_a_full_cache_is_rebuilt_with_the_same_spec(tmp_path, engine, shards, replicas):
    with claimed(tmp_path) as local:
        write_spec(local, engine, shards, replicas)
        keys = back_up_full_cache(local)
        lose_everything(local)
        output = succeeds(local, "deploy", ".", "--from-backup", "backups")
        assert "expired" not in output
        assert_back(local, keys, 0.95)


@long
@pytest.mark.parametrize("engine", ["bundled", "7.0", "8.8"])
def test_a_full_cache_is_restored_by_keys(tmp_path, engine):
    with claimed(tmp_path) as local:
        write_spec(local, engine, 3, 0)
        keys = back_up_full_cache(local)
        for primary in primaries(local):
            primary.flushall()
            primary.config_resetstat()
        restore = ["restore", ".", "--from", "backups"]
        if engine != "bundled":
            restore += ["--server", str(release_or_skip("redis", engine))]
        output = succeeds(local, *restore, "--into=running", "--allow=serves-partial-data")
        assert "evicted" in output
        assert_back(local, keys, 0.85)

        primaries(local)[1].shutdown(nosave=True)
        shutil.rmtree(local.base / f"data/{local.name}/{local.ports[1]}")
        (local.base / f"config/{local.name}/{local.ports[1]}.expected").unlink()
        succeeds(local, *restore, "--into", "lost-shards", "--allow", "loses-shard")
        assert_back(local, keys, 0.75)


@long
def test_a_smaller_cache_needs_consent_and_is_told_what_it_has_evicted(tmp_path):
    with claimed(tmp_path) as local:
        write_spec(local, "bundled", 4, 0)
        keys = back_up_full_cache(local)
        lose_everything(local)
        write_spec(local, "bundled", 3, 0)
        rebuild = ("deploy", ".", "--from-backup", "backups")
        refusal = local.shardwright(*rebuild)
        assert (refusal.code, "exceeds-memory" in refusal.err + refusal.out) == (4, True), refusal
        output = succeeds(local, *rebuild, "--allow", "exceeds-memory")
        assert_back(local, keys, 0.65)
        (reported,) = re.findall(r"evicted ([\d,]+) keys", output)
        assert int(reported.replace(",", "")) == pytest.approx(len(keys - keys_of(local)), rel=0.1)
