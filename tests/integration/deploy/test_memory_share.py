"""`maxmemory` as a share of this machine's memory, with real servers."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path

import pytest
from tests.kit.failures.oom_killer import limited
from tests.kit.lab.cgroups import is_version_2, memory_root
from tests.kit.projects.environments import Result
from tests.kit.projects.local_cluster import Local
from tests.kit.projects.local_standalone import at, local, says, write

__all__ = ["local"]
pytestmark = pytest.mark.engine


def machine_memory() -> int:
    """What this process may use. Its servers start in the same cgroup."""
    controller, name = ("", "memory.max") if is_version_2() else ("memory", "memory.limit_in_bytes")
    own = Path(re.findall(rf"(?m)^\d+:{controller}:/(.*)", Path("/proc/self/cgroup").read_text())[0])
    files = [memory_root() / group / name for group in (own, *own.parents)]
    limits = [file.read_text().strip() for file in files if file.exists()]
    return min([os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"), *map(int, filter(str.isdecimal, limits))])


def limit(local: Local, port: int) -> int:
    """The server's limit, which its file must have, too."""
    live = int(at(port).config_get("maxmemory")["maxmemory"])
    assert re.findall(r"^maxmemory (.*)", local.config(port), re.MULTILINE) == ([str(live)] if live else [])
    return live


def succeeds(local: Local, verb: str, *words: str) -> Result:
    result = local.shardwright(verb, ".", *words)
    assert result.code == 0, result
    return result


def test_a_server_gets_the_bytes_of_the_plan_and_loses_them_without_a_restart(local: Local) -> None:
    port = local.ports[0]
    write(local, "mode: standalone", "settings: {maxmemory: 40%}")
    plan = local.shardwright("plan", ".")
    succeeds(local, "deploy")
    assert limit(local, port) == pytest.approx(machine_memory() * 0.4, abs=1 << 20)
    assert f"maxmemory on here: {limit(local, port):,} bytes" in plan.out

    run = at(port).info()["run_id"]
    write(local, "mode: standalone")
    succeeds(local, "deploy")
    assert limit(local, port) == 0
    assert at(port).info()["run_id"] == run


@pytest.mark.long
@pytest.mark.timeout(900)
def test_each_verb_works_on_a_cluster_that_got_a_share(local: Local) -> None:
    succeeds(local, "deploy")
    pids, port = local.pids(), local.ports[0]
    local.write(local.spec("settings: {maxmemory: 60%}"))
    assert "# maxmemory: a deploy writes the bytes here" in succeeds(local, "render").out
    succeeds(local, "deploy")
    (share,) = {limit(local, port) for port in local.ports}
    assert share == pytest.approx(machine_memory() / 10, abs=1 << 20)
    assert int(at(port).config_get("repl-backlog-size")["repl-backlog-size"]) == max(10, share // 100 >> 20) << 20
    assert local.pids() == pids
    assert local.run().changed_nothing
    assert json.loads(succeeds(local, "plan", "--json").out)["maxmemory"] == {"here": share}
    for words in (("status",), ("verify",), ("drift",), ("drift", "--hosts"), ("backup", "--to", "backups")):
        succeeds(local, *words)

    at(port).config_set("maxmemory", "100mb")
    for verb in ("drift", "verify"):
        assert says(result := local.shardwright(verb, "."), 1, str(share)), result
    succeeds(local, "apply")
    assert limit(local, port) == share

    succeeds(local, "restart", f"here:{local.ports[-1]}")
    succeeds(local, "stop", "--allow", "stops-servers")
    succeeds(local, "start")
    succeeds(local, "remove", "--allow", "stops-servers", "--delete-data", local.name)
    succeeds(local, "deploy", "--from-backup", "backups")
    assert limit(local, port) == share


@pytest.mark.long
def test_the_share_is_of_a_limit_between_the_server_and_the_top(local: Local) -> None:
    port = local.ports[0]
    write(local, "mode: standalone", "settings: {maxmemory: 60%}")
    succeeds(local, "deploy")
    pid = at(port).info()["process_id"]
    with limited(pid, 500 << 20) as group:
        (own := group / "service").mkdir()
        try:
            (own / "cgroup.procs").write_text(str(pid))
            succeeds(local, "deploy")
            assert (limit(local, port), at(port).info()["process_id"]) == (300 << 20, pid)
            succeeds(local, "verify")
        finally:
            (group / "cgroup.procs").write_text((own / "cgroup.procs").read_text().split()[0])
            succeeds(local, "stop", "--allow", "stops-servers")
            own.rmdir()


@pytest.mark.long
def test_a_share_below_the_data_needs_consent(local: Local) -> None:
    port, keys = local.ports[0], machine_memory() // 80 >> 20
    cache = ("mode: standalone", "persistence: {aof: false, save: []}")
    write(local, *cache, "settings: {maxmemory: 10%, maxmemory-policy: allkeys-lru}")
    succeeds(local, "deploy")
    before = limit(local, port)
    with at(port) as server:
        for key in range(keys):
            server.setrange(str(key), 1 << 20, "x")
    write(local, *cache, "settings: {maxmemory: 1%, maxmemory-policy: allkeys-lru}")
    assert says(refused := local.shardwright("deploy", "."), 4, "evicts-keys"), refused
    assert limit(local, port) == before
    assert at(port).dbsize() == keys
    succeeds(local, "deploy", "--allow", "evicts-keys")
    assert limit(local, port) == pytest.approx(before / 10, abs=1 << 20)


@pytest.mark.long
@pytest.mark.parametrize("aof", ["true", "false"])
def test_evicted_keys_leave_the_files_so_that_a_smaller_host_can_load_them(local: Local, aof: str) -> None:
    cache = ("mode: standalone", f'persistence: {{aof: {aof}, save: ["3600 1"]}}')
    settings = "settings: {maxmemory: %s, maxmemory-policy: allkeys-lru, maxmemory-eviction-tenacity: 0}"
    write(local, *cache, settings % "60mb")
    succeeds(local, "deploy")
    with at(local.ports[0]) as server:
        for batch in range(40):
            server.mset({f"{batch}-{key}": os.urandom(1000) for key in range(1000)})
        server.save()
        directory = Path(server.config_get("dir")["dir"])
    write(local, *cache, settings % "10mb")
    succeeds(local, "deploy", "--allow", "evicts-keys")
    loaded = directory.glob("appendonlydir/*" if aof == "true" else "dump.rdb")
    assert 5 << 20 < sum(file.stat().st_size for file in loaded) < 11 << 20
