"""The early warnings of `verify`, just below and above their thresholds. Judged by RESTORE and the kernel."""

from __future__ import annotations

import json
import os
import re
import shutil
from collections.abc import Iterator
from contextlib import suppress

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.failures.oom_killer import limited
from tests.kit.hints.advice import DEPLOY, VERIFY, Project, advised
from tests.kit.lab.cgroups import anonymous_memory, limit_memory
from tests.kit.ports import block

pytestmark = [pytest.mark.long, pytest.mark.engine, pytest.mark.timeout(300)]
MIB = 1 << 20
CODES = {"shard-oversized", "key-too-large", "key-sizes-sampled", "key-sizes-fit", "fork-lacks-memory"}
SETTINGS = "settings: {maxmemory: 96mb, proto-max-bulk-len: 20mb}"
KEY = "{b}jane@example.org\x1b[2J"


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Project]:
    with block() as ports:
        project = Project(tmp_path_factory.mktemp("warnings"), ports[:6])
        try:
            project.good = re.sub(r"(?m)^(settings|persistence):.*\n(?: .*\n)*", "", project.good)
            project.adds(f'{SETTINGS}\npersistence: {{aof: false, save: ["86400 1"]}}')
            project.does(DEPLOY)
            yield project
        finally:
            project.end()


@pytest.fixture
def primary(deployed: Project) -> redis.Redis:
    """The empty primary of the keys with the tag {b}."""
    port = deployed.client().get_node_from_key(KEY).port
    server = redis.Redis(port=port, socket_timeout=120, retry=Retry(NoBackoff(), 0))
    server.execute_command("FLUSHALL", "SYNC")
    return server


def warnings(project: Project, options: str = "") -> dict[str, dict[str, str]]:
    """The early warnings by code. The run must be green, and keep the key's name to itself."""
    done = project.types(f"{VERIFY} --json {options} 2>/dev/null")
    assert (done.returncode, "jane" in done.stdout) == (0, False), done.stdout
    return {one["code"]: one for one in json.loads(done.stdout)["findings"] if one["code"] in CODES}


def grow(server: redis.Redis, key: str, mebibytes: float) -> None:
    """Make a list so large, with values that can't be compressed."""
    for _ in range(int(mebibytes * MIB / 65_000) - server.llen(key)):
        server.rpush(key, os.urandom(65_000))
    assert server.wait(1, 60_000) == 1


def printed(finding: dict[str, str]) -> str:
    return f"[{finding['code']}]\nhint: {finding['hint']}"


def is_restorable(server: redis.Redis) -> bool:
    with suppress(redis.RedisError):
        return server.restore("{b}copy", 0, server.dump(KEY)) and server.delete("{b}copy") == 1
    return False


def test_a_large_key_and_its_shard(deployed: Project, primary: redis.Redis) -> None:
    grow(primary, KEY, 19.5)
    grow(primary, "{b}other", 3)
    assert is_restorable(primary)
    assert warnings(deployed).keys() == {"key-sizes-fit"}

    grow(primary, KEY, 20.5)
    grow(primary, "{b}other", 4.5)
    assert not is_restorable(primary)
    found = warnings(deployed)
    assert found.keys() == {"key-too-large", "shard-oversized"}
    assert "has 1 key of 20.0 MiB or more; the largest is a list of about 20." in found["key-too-large"]["message"]
    assert "MiB in 2 keys" in found["shard-oversized"]["message"]
    lists_keys = advised("key-too-large", printed(found["key-too-large"]), "shardwright cli")
    assert advised("shard-oversized", printed(found["shard-oversized"]), "shardwright cli") == lists_keys
    if shutil.which("redis-cli", path="/usr/bin"):
        assert "jane@example.org" in deployed.types(lists_keys).stdout


def test_a_sample_says_what_it_left_out_and_deep_finds_the_key(deployed: Project, primary: redis.Redis) -> None:
    primary.mset({f"{{b}}{n}": "" for n in range(12_000)})
    last = [*primary.scan_iter(count=500)][-1].decode()
    primary.delete(last)
    grow(primary, last, 26)
    primary.config_resetstat()
    found = warnings(deployed)
    measured = primary.info("commandstats")["cmdstat_memory|usage"]["calls"]
    assert (found.keys(), measured < 6_000) == ({"key-sizes-sampled", "shard-oversized"}, True)
    assert found["key-sizes-sampled"]["message"].startswith(f"{measured:,} of 12,000 keys were measured")
    assert "hash tag" in found["shard-oversized"]["hint"]
    deep = advised("key-sizes-sampled", printed(found["key-sizes-sampled"]), "--deep")
    assert warnings(deployed, deep).keys() == {"key-too-large", "shard-oversized"}

    primary.execute_command("ACL", "SETUSER", "default", "-eval_ro")  # the replica is then not compared
    try:
        findings = json.loads(deployed.types(f"{VERIFY} --json --deep 2>/dev/null").stdout)["findings"]
    finally:
        primary.execute_command("ACL", "SETUSER", "default", "+@all")
    assert {one["code"] for one in findings} & CODES == {"key-too-large", "shard-oversized"}


def test_a_cgroup_without_room_for_a_fork(deployed: Project, primary: redis.Redis) -> None:
    """It is the last test: it ends the servers."""
    primary.memory_purge()
    with limited(primary.info("server")["process_id"], 200 * MIB) as group:
        try:
            for n in range(5):
                grow(primary, f"{{b}}{n}", 16)
            need = primary.info("memory")["used_memory"] // 4

            def leave(free: int) -> None:
                limit_memory(group, anonymous_memory(group) + free)

            primary.memory_purge()
            leave(need + 3 * MIB)
            assert "fork-lacks-memory" not in warnings(deployed)
            leave(need - 6 * MIB)
            found = warnings(deployed)["fork-lacks-memory"]
            assert (found["severity"], "free in its cgroup" in found["message"]) == ("warning", True)
        finally:
            deployed.end()
