"""Changed settings against what a server holds: only a harm that is new is named, with its numbers."""

from __future__ import annotations

from dataclasses import replace

import pytest

from shardwright.engines import Version, table
from shardwright.server.load import ServerLoad
from shardwright.server.setting_harms import new_harms

MB = 2**20
LOAD = ServerLoad(
    databases={0: 900, 3: 100},
    expiring=10,
    memory=50 * MB,
    dataset=40 * MB,
    clients=120,
    client_memory=3 * MB,
    largest_request=2 * MB,
    largest_reply=MB,
    replicas=1,
    idle=(5, 700, 900),
    outputs=(("pubsub", 3 * MB), ("pubsub", 4 * MB), ("pubsub", 100), ("replica", 20 * MB)),
)
NOW = {
    "maxmemory": "0",
    "maxmemory-policy": "noeviction",
    "appendonly": "yes",
    "appendfsync": "everysec",
    "save": "3600 1",
    "timeout": "0",
    "stop-writes-on-bgsave-error": "no",
}


def harms(changed: dict[str, str], load: ServerLoad = LOAD, **now: str) -> dict[str, int]:
    found = NOW | {name.replace("_", "-"): value for name, value in now.items()}
    return {h.code: h.count for h in new_harms(load, table("valkey", Version.parse("9.1.2")), found, changed)}


@pytest.mark.parametrize(
    ("changed", "wanted"),
    [
        ({"maxmemory": "40mb"}, {"refuses-writes": 0}),
        ({"maxmemory": "40mb", "maxmemory-policy": "allkeys-lru"}, {"evicts-keys": 250}),
        ({"maxmemory": "40mb", "maxmemory-policy": "volatile-ttl"}, {"evicts-keys": 10, "refuses-writes": 0}),
        ({"cluster-databases": "3"}, {"databases-hold-keys": 100}),
        ({"min-replicas-to-write": "2"}, {"refuses-writes": 0}),
        ({"min-slaves-to-write": "2"}, {"refuses-writes": 0}),
        ({"maxclients": "100"}, {"refuses-clients": 20}),
        ({"timeout": "600"}, {"disconnects-clients": 2}),
        ({"proto-max-bulk-len": "1mb"}, {"disconnects-clients": 0}),
        ({"maxmemory-clients": "1mb"}, {"disconnects-clients": 0}),
        ({"client-output-buffer-limit": "normal 512kb 0 0"}, {"disconnects-clients": 0}),
        ({"client-output-buffer-limit": "normal 0 512kb 10"}, {"disconnects-clients": 0}),
        ({"client-output-buffer-limit": "pubsub 2mb 0 0"}, {"disconnects-clients": 2}),
        ({"client-output-buffer-limit": "normal 0 0 0 slave 256mb 16mb 60"}, {"disconnects-clients": 1}),
        ({"maxmemory": "100mb", "maxmemory-clients": "1%"}, {"disconnects-clients": 0}),
        ({"appendfsync": "no"}, {"shortens-durability": 0}),
        ({"appendonly": "no"}, {"shortens-durability": 0}),
    ],
)
def test_a_harmful_setting_is_counted_and_a_larger_value_is_harmless(
    changed: dict[str, str], wanted: dict[str, int]
) -> None:
    assert harms(changed) == wanted
    roomy = {"maxmemory": "1gb", "cluster-databases": "4", "min-replicas-to-write": "1", "maxclients": "120"}
    roomy |= {"timeout": "900", "proto-max-bulk-len": "2mb", "appendfsync": "always", "maxmemory-clients": "0"}
    roomy |= {"client-output-buffer-limit": "replica 256mb 64mb 60"}
    assert not harms(roomy)


@pytest.mark.parametrize(
    ("changed", "now", "does", "why"),
    [
        ({"maxmemory": "40mb"}, {}, "writes are refused (OOM)", "uses 50.0 MiB"),
        ({"maxmemory": "40mb"}, {"maxmemory-policy": "allkeys-lru"}, "about 250 keys (10485760) are", "uses 50.0 MiB"),
        ({"cluster-databases": "3"}, {}, "100 keys are in databases", "holds keys in db3"),
        ({"min-replicas-to-write": "2"}, {}, "primaries with fewer replicas", "has 1 online"),
        ({"maxclients": "119"}, {}, "1 clients too many", "has 120 connections"),
        ({"timeout": "600"}, {}, "2 idle clients", "has 2 that idle for up to 15 min"),
        ({"client-output-buffer-limit": "pubsub 3mb 0 0"}, {}, "1 clients of the class pubsub", "up to 4.0 MiB"),
        ({"client-query-buffer-limit": "1mb"}, {}, "clients above client-query-buffer-limit", "buffers of 2.0 MiB"),
        ({"appendfsync": "no"}, {}, "a crash may cost the writes of 30", "holds 1,000 keys"),
        ({"appendonly": "no"}, {"save": ""}, "a crash may cost everything", "holds 1,000 keys"),
    ],
)
def test_a_consent_is_asked_with_the_figures_of_the_server(
    changed: dict[str, str], now: dict[str, str], does: str, why: str
) -> None:
    (harm,) = new_harms(LOAD, table("valkey", Version.parse("9.1.2")), NOW | now, changed)
    ((name, value),) = changed.items()
    assert harm.change == f"{name} {value}"
    assert harm.does.format(count=harm.count, size=harm.size).startswith(does)
    assert why in harm.why


def test_what_a_server_suffers_already_is_no_new_harm() -> None:
    assert not harms({"maxmemory": "45mb"}, maxmemory=str(40 * MB))
    assert harms({"maxmemory": "30mb"}, maxmemory=str(40 * MB)) == {"refuses-writes": 0}
    assert not harms({"save": ""})  # the append-only file keeps the data
    assert harms({"save": ""}, appendonly="no") == {"shortens-durability": 0}


@pytest.mark.parametrize("changed", [{"maxmemory-policy": "noeviction"}, {"import-mode": "yes"}])
def test_a_full_cache_that_may_no_longer_evict_refuses_writes(changed: dict[str, str]) -> None:
    evicting = replace(LOAD, evicted=7)
    assert harms(changed, evicting, maxmemory=str(51 * MB), maxmemory_policy="allkeys-lru") == {"refuses-writes": 0}
    assert not harms(changed, evicting, maxmemory=str(100 * MB), maxmemory_policy="allkeys-lru")
    assert not harms(changed, LOAD, maxmemory=str(51 * MB), maxmemory_policy="allkeys-lru")


def test_a_server_whose_last_snapshot_failed_would_refuse_writes() -> None:
    changed, failed = {"stop-writes-on-bgsave-error": "yes"}, replace(LOAD, snapshot_failed=True)
    assert harms(changed, failed) == {"refuses-writes": 0}
    assert not harms(changed)
    assert not harms(changed, failed, save="")


def test_each_class_of_clients_is_compared_with_its_own_old_limit() -> None:
    name, now = "client-output-buffer-limit", "normal 0 0 0 slave 16mb 0 0 pubsub 3mb 0 0"
    assert not harms({name: "replica 18mb 0 0"}, client_output_buffer_limit=now)
    swapped = "pubsub 8mb 0 0 replica 1mb 0 0"
    assert harms({name: "pubsub 2mb 0 0"}, client_output_buffer_limit=swapped) == {"disconnects-clients": 2}


def test_a_lag_of_zero_switches_the_need_for_replicas_off() -> None:
    assert not harms({"min-replicas-to-write": "2"}, min_replicas_max_lag="0")
    assert harms({"min-replicas-max-lag": "10"}, min_replicas_max_lag="0", min_replicas_to_write="2") == {
        "refuses-writes": 0
    }


def test_an_empty_server_and_a_replica_lose_nothing() -> None:
    empty = replace(LOAD, databases={}, expiring=0)
    assert not harms({"appendonly": "no", "cluster-databases": "1"}, empty)
    assert not harms({"maxmemory": "40mb", "min-replicas-to-write": "2"}, replace(LOAD, replicas=None))
    assert harms({"maxmemory": "40mb"}, replace(LOAD, replicas=None), replica_ignore_maxmemory="no")


def test_timeout_spares_replicas_subscribers_and_blocked_clients() -> None:
    lines = [f"id=1 addr=10.0.0.1:1 age=9 idle={n} flags={flags} db=0" for n, flags in enumerate("NSPbMN")]
    assert ServerLoad().with_clients(lines).idle == (0, 5)
