"""Buffers for replicas follow `maxmemory`, and no restart begins a full copy that they can't hold."""

import re
import subprocess

import pytest
from tests.kit.conditions.full_shards import evicted, fill_cache, own_keys
from tests.kit.conditions.slow_shards import slow_down
from tests.kit.conditions.table import Condition
from tests.kit.conditions.under_condition import Deployment, under
from tests.kit.ports import block
from tests.kit.processes import kill_working_in
from tests.kit.projects.environments import ROOT
from tests.kit.repeating import repeating
from tests.released.record import RELEASES, check_out

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(1800)]
MB = 2**20
LIMITS = "client-output-buffer-limit"


def values(made, name):
    return {made.at(port).config_get(name)[name] for port in made.ports}


def processes(made):
    return [made.at(port).info("server")["run_id"] for port in made.ports]


def test_a_cache_of_the_last_release_gets_the_defaults_without_a_restart_or_an_eviction(tmp_path):
    if subprocess.run(["git", "cat-file", "-e", RELEASES["0.4.0"]], cwd=ROOT, check=False).returncode:
        pytest.skip("this checkout lacks the history with 0.4.0")
    cache = Condition(fill_cache, {"maxmemory": "300mb", "maxmemory-policy": "allkeys-lru"})
    with block() as ports:
        made = Deployment(tmp_path / "cache", ports, cache, "sentinel", "redis-7.0")
        made.spec["persistence"] = {"aof": False, "save": ["3600 1"]}
        made.variables = {"PYTHONPATH": str(check_out("0.4.0", tmp_path / "0.4.0").parent)}
        try:
            made.must("deploy", ".")
            made.variables = {}
            assert values(made, "replica-lazy-flush") == {"no"}
            primary, before = made.at(made.primaries()[0]), processes(made)
            while primary.info("memory")["used_memory"] < 297 * MB:
                primary.setrange(f"key:{primary.dbsize()}", MB - 100, "x")
            made.must("verify", ".")
            made.must("restart", ".", "--dry")

            made.must("deploy", ".")
            assert (values(made, "replica-lazy-flush"), values(made, "repl-backlog-size")) == ({"yes"}, {str(MB)})
            for _ in range(400):
                primary.setrange("key:0", 0, "x" * 10_000)
            assert evicted(primary) == 0

            made.spec["settings"]["maxmemory"] = "1000mb"
            made.must("deploy", ".")
            assert values(made, "repl-backlog-size") == {str(10 * MB)}
            assert all(f"slave {256 * MB} {100 * MB} 60" in value for value in values(made, LIMITS))
            made.must("drift", ".")

            del made.spec["settings"]["maxmemory"]
            made.must("deploy", ".")
            assert values(made, "repl-backlog-size") == {str(MB)}
            assert all(f"slave {256 * MB} {64 * MB} 60" in value for value in values(made, LIMITS))
            assert processes(made) == before
        finally:
            kill_working_in(made.base)


def some_keys(primary):
    for key, _ in zip(own_keys(primary, "key"), range(100), strict=False):
        primary.set(key, "v")


@pytest.mark.parametrize(("mode", "engine"), [("cluster", "redis-7.0"), ("sentinel", "valkey")])
def test_a_restart_is_refused_until_the_buffer_holds_the_writes_of_a_copy(tmp_path, mode, engine):
    tight = Condition(some_keys, {LIMITS: "replica 1mb 0 0", "repl-backlog-size": "16kb"})
    with under(tight, tmp_path, mode, engine) as made:
        port, replica, *_ = made.largest_shard()
        primary, before = made.at(port), processes(made)
        slow_down(primary, save=12)
        primary.bgsave()
        made.await_field(port, "rdb_bgsave_in_progress", 0)
        key, restart = next(own_keys(primary, "key")), ("restart", ".", f"here:{replica}")
        with repeating(lambda: primary.set(key, "x" * 50_000), pause=0.1, limit=120):
            for words in ((*restart, "--dry"), restart):
                refusal = made.shardwright(*words)
                text = " ".join((refusal.out + refusal.err).split())
                assert (refusal.code, "drops-last-replica" in text) == (4, True), refusal
            assert processes(made) == before

            failure = made.shardwright(*restart, "--allow", "drops-last-replica", timeout=600)
            assert (failure.code, "[copies-repeat]" in failure.out + failure.err) == (5, True), failure

            made.spec["settings"][LIMITS] = re.findall(f'{LIMITS}: "(.*?)"', text)[0]
            made.must("deploy", ".")
            made.must(*restart)
        made.assert_kept()
