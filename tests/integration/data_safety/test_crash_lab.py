"""A primary under systemd ends in each way that hosts have. No write that WAIT has confirmed may be lost."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

import pytest
import redis
from tests.kit.failures.oom_killer import kill_for_memory, pid_of
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.lab import Lab, LabHost
from tests.kit.loopback.blueprint_site import connect
from tests.kit.projects.environments import CANARY, client
from tests.kit.waiting import await_replication, wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]
UNIT = "shardwright-trial@6379"
OOM = "out of memory"
SLOW_FAILOVER = """\
persistence: {aof: false, save: ["3600 1"]}
settings: {cluster-node-timeout: 300000}"""
"""The disk has none of the keys, and the cluster would not replace a primary before the test gives up."""


@pytest.fixture(scope="module")
def shard(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> list[LabHost]:
    """The two hosts that have the keys with the tag {b}."""
    cluster = Deployed(tmp_path_factory.mktemp("crash"), lab.fresh(6), "bundled", SLOW_FAILOVER)
    done = cluster.run()
    assert done.proved, done
    with client(cluster.hosts[0].address, 6379).client() as primary:
        primary.set("{b}", 1)
        await_replication(primary, 1)
    return [host for host in cluster.hosts if client(host.address, 6379).dbsize()]


def told(host: LabHost, field: str) -> str:
    with suppress(redis.RedisError):
        return str(client(host.address, 6379).info().get(field))
    return ""


@pytest.fixture(autouse=True)
def evidence(shard: list[LabHost]) -> Iterator[None]:
    """Print the view and the journal of both servers. pytest shows them if the test has failed."""
    yield
    for host in shard:
        print(f"--- {host.name}")
        with suppress(redis.RedisError):
            server = client(host.address, 6379)
            print(server.info("replication"), server.config_get("repl-diskless-sync-delay"), sep="\n")
            print(*server.execute_command("CLUSTER NODES").items(), sep="\n")
        print(host.exec(f"journalctl -q -o short-precise -u {UNIT} -n 100", check=False).stdout)


@pytest.mark.parametrize("words", [f"kill --signal=KILL {UNIT}", OOM, f"restart {UNIT}", "reboot"])
@pytest.mark.sampled(1, always=["reboot"])
@pytest.mark.covers("a crashed primary")
def test_the_replica_takes_over_with_all_confirmed_writes(shard: list[LabHost], words: str) -> None:
    old, heir = sorted(shard, key=lambda host: told(host, "role"))
    keys = {f"{{b}}{n}": words for n in range(500)}
    with client(old.address, 6379).client() as primary:
        primary.mset(keys)
        wait_for(lambda: primary.wait(1, 1000) == 1, "the replica has the keys")
    process = told(old, "run_id")
    # No start waits for this consent, so it must not count for the next one.
    assert "nothing to allow" in old.exec("/opt/shardwright/trial/shardwright-guard allow 6379 2>&1").stdout
    if words == OOM:
        server = connect(old.address, 6379, CANARY)
        kill_for_memory(pid_of(old, server), server, "{b}")
    else:
        old.exec(f"systemctl {words}", check=False)
    wait_for(lambda: told(heir, "role") == "master", "the replica is the primary")
    wait_for(lambda: told(old, "run_id") not in ("", process), "the old primary has restarted")
    wait_for(lambda: told(old, "master_link_status") == "up", "the old primary follows")
    assert client(heir.address, 6379).mget(keys) == [words] * 500
