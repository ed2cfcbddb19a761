"""The series of healthy and broken clusters, and the alerts that each must fire."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from shardwright.app.reconcile.endpoints import Vitals
from shardwright.platforms.kubernetes.control.records.reconciler_status import ReconcilePhase

SHARDS = {"cache": ("shard-1", "shard-2", "shard-3"), "other": ("shard-1", "shard-2", "shard-3"), "ha": ("main",)}
"""Two clusters and a deployment with Sentinels in one Prometheus. Each shard has a primary and a replica."""
SPARE = "cache-spare", "cache"
Series = dict[str, float | str | None]
"""None: Prometheus has it for the first three minutes only. ``0+5``: it grows by 5 each minute."""


def sample(name: str, instance: str, cluster: str, shard: str = "", **more: str) -> str:
    labels = {"job": "redis", "instance": instance, "cluster": cluster, **({"shard": shard} if shard else {}), **more}
    return name + "{" + ", ".join(f'{key}="{value}"' for key, value in labels.items()) + "}"


def server(cluster: str, shard: str, number: int) -> Series:
    """What Prometheus knows of one server; number 0 is the primary."""
    at = f"{cluster}-{shard}-{number}", cluster, shard
    role = "slave" if number else "master"
    found: Series = {
        sample("up", *at): 1,
        sample("redis_up", *at): 1,
        sample("redis_instance_info", *at, role=role, maxmemory_policy="noeviction"): 1,
        sample("redis_memory_used_bytes", *at): 50,
        sample("redis_memory_max_bytes", *at): 0 if cluster == "other" else 100,
        sample("redis_rdb_last_bgsave_status", *at): 1,
        sample("redis_aof_last_write_status", *at): 1,
        sample("redis_unexpected_error_replies", *at): 0,
    }
    if not number:
        found[sample("redis_connected_slave_lag_seconds", *at, slave_state="online")] = 1
    else:
        found[sample("redis_master_link_up", *at)] = 1
    if cluster != "ha":
        found |= {sample("redis_cluster_slots_ok", *at): 16384, sample("redis_cluster_known_nodes", *at): 6}
    return found


def sentinel(number: int, primary: str = "10.0.0.1:6379") -> Series:
    at = f"sentinel-{number}", "ha"
    watched = {"master_name": "main"}
    return {
        sample("up", *at): 1,
        sample("redis_up", *at): 1,
        sample("redis_sentinel_master_status", *at, **watched, master_address=primary): 1,
        sample("redis_sentinel_master_slaves", *at, **watched, master_address=primary): 1,
        sample("redis_sentinel_master_ckquorum_status", *at, **watched, message="said"): 1,
    }


def reconciler(phase: ReconcilePhase = ReconcilePhase.PROVED, down: int = 0) -> Series:
    """What the reconciler of `cache` answers at /metrics, with the labels of its PodMonitor."""
    vitals = Vitals(float, phase=phase, ready=phase is ReconcilePhase.PROVED, down=down)
    lines = re.findall(r"(?m)^(\w+)(?:\{(.*)\})? (\S+)$", vitals.answer("/metrics")[1])
    target = 'job="shardwright", instance="reconciler", cluster="cache"'
    return {f"{name}{{{', '.join(filter(None, (target, own)))}}}": float(value) for name, own, value in lines}


def healthy() -> Series:
    found: Series = {}
    for cluster, shards in SHARDS.items():
        for shard in shards:
            found |= server(cluster, shard, 0) | server(cluster, shard, 1)
    found |= {sample("up", *SPARE): 1, sample("redis_up", *SPARE): 1}
    found |= {sample("redis_cluster_slots_ok", *SPARE): 0, sample("redis_cluster_known_nodes", *SPARE): 1}
    found[sample("redis_instance_info", *SPARE, role="master", maxmemory_policy="noeviction")] = 1
    for job in ("backup", "backup_drill"):
        found[sample(f"shardwright_{job}_last_success_timestamp_seconds", "control", "cache")] = 500
        found[sample(f"shardwright_{job}_max_age_seconds", "control", "cache")] = 300
    found[sample("shardwright_backup_drill_failed", "control", "cache")] = 0
    return found | sentinel(1) | sentinel(2) | sentinel(3) | reconciler()


def without(series: Series, *words: str) -> Series:
    """The series that lack one of the words."""
    return {name: value for name, value in series.items() if not all(word in name for word in words)}


def changed(value: float, *words: str) -> Series:
    """The healthy series, but `value` for all that contain these words."""
    found = healthy()
    assert without(found, *words) != found
    return {name: value if all(word in name for word in words) else old for name, old in found.items()}


PRIMARY, REPLICA = 'instance="cache-shard-2-0"', 'instance="cache-shard-2-1"'
DOWN = sample("up", "cache-shard-2-0", "cache", "shard-2")
LINK = sample("redis_master_link_up", "cache-shard-2-1", "cache", "shard-2")
UNSEEN = without(healthy(), PRIMARY)
"""The host of a primary is lost."""


def promoted(series: Series) -> Series:
    """The replica has become the primary."""
    found = without(series, REPLICA, "link_up")
    return {name.replace("slave", "master") if REPLICA in name else name: value for name, value in found.items()}


def with_errors(failed: str, *, in_cluster: int = 1, **versions: str) -> Series:
    """A replica counts an unexpected error, and one call of the command `failed` has failed there."""
    at = "cache-shard-2-1", "cache", "shard-2"
    return without(changed(1, "unexpected_error", REPLICA), REPLICA, "instance_info") | {
        sample("redis_instance_info", *at, role="slave", maxmemory_policy="noeviction", **versions): 1,
        sample("redis_cluster_enabled", *at): in_cluster,
        sample("redis_commands_failed_calls_total", *at, cmd="set"): 0,
        sample("redis_commands_failed_calls_total", *at, cmd=failed): 1,
    }


VALKEY_9 = {"redis_version": "7.2.4", "valkey_version": "9.1.2"}
SHRUNK = changed(7, "known_nodes", 'cluster="cache"')
"""The spare was in a shard, so it is still a member."""

FAULTS: dict[str, tuple[Series, set[str]]] = {
    "nothing": (healthy(), set()),
    "spare-redirects": (SHRUNK, set()),
    "spare-down": (
        SHRUNK | {sample("redis_up", *SPARE): 0, sample("redis_cluster_known_nodes", *SPARE): "7x2 stale _"},
        {"RedisDown"},
    ),
    "no-target-beside-a-spare": (without(SHRUNK, REPLICA), {"RedisMemberMissing"}),
    "slots-missing": (changed(10_922, "redis_cluster_slots_ok", PRIMARY), {"RedisSlotsNotServed"}),
    "two-primaries": (promoted(healthy()), {"RedisTwoPrimaries"}),
    "server-down": (changed(0, "redis_up", REPLICA), {"RedisDown"}),
    "exporter-down": (UNSEEN | {DOWN: 0}, {"RedisExporterDown"}),
    "primary-lost": (UNSEEN | {DOWN: 0, LINK: 0}, {"RedisExporterDown", "RedisNoPrimary"}),
    "failed-over": (promoted(UNSEEN | {DOWN: 0}), {"RedisExporterDown", "RedisNoReplicaInSync"}),
    "pod-pending": (without(healthy(), REPLICA), {"RedisMemberMissing"}),
    "pod-with-sentinels-pending": (without(healthy(), 'instance="ha-main-1"'), {"RedisMemberMissing"}),
    "replica-behind": (changed(60, "slave_lag", PRIMARY), {"RedisNoReplicaInSync"}),
    "replica-failed-a-command": (changed(1, "unexpected_error", REPLICA), {"RedisReplicaDiffers"}),
    "replica-loaded-slot-moves": (with_errors("get", **VALKEY_9), set()),
    "replica-loaded-slot-moves-old-exporter": (with_errors("config|set", redis_version="7.2.4"), set()),
    "valkey-9-failed-a-write": (with_errors("incr", **VALKEY_9), {"RedisReplicaDiffers"}),
    "valkey-9-errors-without-slots": (with_errors("get", in_cluster=0, **VALKEY_9), {"RedisReplicaDiffers"}),
    "valkey-8-errors": (with_errors("get", redis_version="7.2.4", valkey_version="8.1.1"), {"RedisReplicaDiffers"}),
    "node-unknown": (changed(5, "known_nodes", PRIMARY), {"RedisNodesDisagree"}),
    "another-primary-named": (healthy() | sentinel(4, "10.0.0.2:6379"), {"SentinelsDisagree"}),
    "sentinel-alone": (changed(0, "ckquorum", "sentinel-3"), {"SentinelsCannotFailOver"}),
    "memory-full": (changed(95, "memory_used", PRIMARY), {"RedisMemoryAlmostFull"}),
    "backup-old": (changed(100, "backup_last_success"), {"RedisBackupTooOld"}),
    "drill-old": (changed(100, "drill_last_success"), {"RedisBackupNotProved"}),
    "drill-failed": (changed(1, "drill_failed"), {"RedisBackupNotProved"}),
    "disk-full": (changed(0, "aof_last_write", PRIMARY), {"RedisNotSaving"}),
    "long-deploy": (healthy() | reconciler(ReconcilePhase.RUNNING), set()),
    "reconciler-blocked": (healthy() | reconciler(ReconcilePhase.BLOCKED), {"RedisReconcilerBlocked"}),
    "reconciler-failed": (healthy() | reconciler(ReconcilePhase.FAILED), {"RedisReconcilerFailed"}),
    "reconciler-gone": (healthy() | dict.fromkeys(reconciler()), {"RedisReconcilerAbsent"}),
    "paused-with-member-down": (healthy() | reconciler(ReconcilePhase.PAUSED, down=1), {"RedisMembersDown"}),
}


def reporting(labels: dict[str, str] | None = None, **values: float | str) -> Series:
    """The healthy series, and these of one primary."""
    at = "cache-shard-2-0", "cache", "shard-2"
    return healthy() | {sample(f"redis_{name}", *at, **labels or {}): value for name, value in values.items()}


def restarted() -> Series:
    at = "single", "single"
    return healthy() | {
        sample("redis_uptime_in_seconds", *at): "9000+60x2 5+60",
        sample("redis_instance_info", *at, run_id="old"): None,
        sample("redis_instance_info", *at, run_id="new"): "_x3 1",
    }


def with_rates(*rates: int) -> Series:
    """The healthy series, with so many commands a second on each primary."""
    series = healthy()
    for shard, rate in zip(SHARDS["cache"], rates, strict=True):
        series[sample("redis_commands_processed_total", f"cache-{shard}-0", "cache", shard)] = f"0+{rate * 60}"
    return series


SPIKE = {"event_name": "command"}
CAUSES: dict[str, tuple[Series, set[str]]] = {
    "writes-refused": (reporting({"err": "OOM"}, errors_total="0+5"), {"RedisRefusesWrites"}),
    "writes-once-refused": (reporting({"err": "OOM"}, errors_total=5), set()),
    "redirects": (reporting({"err": "MOVED"}, errors_total="0+5"), set()),
    "stuck-client": (reporting(mem_clients_normal=30, memory_used_scripts_bytes=0), {"RedisMemoryHeld"}),
    "leak": (reporting(connected_clients=9700), {"RedisClientsNearLimit"}),
    "leak-with-low-limit": (reporting(connected_clients=95, max_clients=100), {"RedisClientsNearLimit"}),
    "high-limit": (reporting(connected_clients=9700, max_clients=50_000), set()),
    "clients-rejected": (reporting(rejected_connections_total="0+1"), {"RedisClientsNearLimit"}),
    "rewrite-dies": (reporting(aof_last_bgrewrite_status=0, aof_enabled=1), {"RedisRewriteFails"}),
    "save-hangs": (reporting(rdb_current_bgsave_duration_sec="0+60"), {"RedisSaveStuck"}),
    "rewrite-hangs": (reporting(aof_current_rewrite_duration_sec="0+60"), {"RedisSaveStuck"}),
    "slow-disk": (reporting(aof_delayed_fsync="0+1"), {"RedisStalls"}),
    "stalls": (reporting(SPIKE, latency_spike_duration_seconds=1, latency_spike_last="0+60"), {"RedisStalls"}),
    "one-stall": (reporting(SPIKE, latency_spike_duration_seconds=1, latency_spike_last=0), set()),
    "keys-in-a-loop": (reporting({"cmd": "keys"}, commands_duration_seconds_total="0+50"), {"RedisBusy"}),
    "tracking": (reporting(tracking_total_items=2), {"RedisMemoryHeld"}),
    "slow-node": (reporting(mem_cluster_links_bytes=30), {"RedisMemoryHeld"}),
    "backlog": (reporting(repl_backlog_history_bytes=3e7, memory_max_bytes=6e7), {"RedisMemoryHeld"}),
    "clock-steps-back": (reporting(uptime_in_seconds="9000+60x4 5700+60"), {"RedisClockStepped"}),
    "clock-runs": (reporting(uptime_in_seconds="9000+60"), set()),
    "restart": (restarted(), set()),
    "cache-emptied": (reporting(db_keys="900x4 0", evicted_keys_total="0x4 900"), {"RedisMassEviction"}),
    "busy-cache": (reporting(db_keys=900, evicted_keys_total="0+5000"), set()),
    "keys-deleted": (reporting(db_keys="900x4 0", evicted_keys_total=7), set()),
    "client-evicted": (reporting(evicted_clients_total="0x4 1"), {"RedisClientsEvicted"}),
    "fragmentation": (reporting(memory_used_rss_bytes=2e8, mem_clients_slaves=0), {"RedisMemoryOverhead"}),
    "slow-replica": (reporting(memory_used_rss_bytes=50, mem_clients_slaves=2e8), {"RedisMemoryOverhead"}),
    "small-server": (reporting(memory_used_rss_bytes=2e7, mem_clients_slaves=0), set()),
    "hot-key": (with_rates(100, 9000, 100), {"RedisHotShard"}),
    "even-load": (with_rates(9000, 9000, 8000), set()),
    "no-pool": (reporting(connections_received_total="0+60000"), {"RedisConnectionStorm"}),
}
"""Slow or full servers. Unlike `FAULTS`, they do not change the health that the dashboard shows."""


def in_namespace(name: str, series: Series) -> Series:
    return {labels.replace("{", f'{{namespace="{name}", '): value for labels, value in series.items()}


FAULTS |= {
    f"{fault}, beside healthy clusters of the same names": (
        in_namespace("a", series) | in_namespace("b", healthy()),
        fired,
    )
    for fault, (series, fired) in FAULTS.items()
}


def require_alerts(directory: Path, rules: list[Path], faults: dict[str, tuple[Series, set[str]]]) -> None:
    """Let promtool confirm that each fault fires exactly its alerts."""
    if shutil.which("promtool") is None:
        pytest.skip("no promtool here")
    tests = [
        {
            "name": fault,
            "interval": "1m",
            "input_series": [
                {"series": name, "values": "1x2 stale" if value is None else f"{value}x20"}
                for name, value in series.items()
            ],
            "promql_expr_test": [
                {
                    "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
                    "eval_time": "10m",
                    "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in sorted(fired)],
                }
            ],
        }
        for fault, (series, fired) in faults.items()
    ]
    assert tests
    file = directory / "alerts_test.yml"
    file.write_text(json.dumps({"rule_files": [*map(str, rules)], "evaluation_interval": "1m", "tests": tests}))
    done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
