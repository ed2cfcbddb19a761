"""The state of a deployment, a shard, a server, the backups and the reconciler, each as one query.

A state is a number that Grafana maps to a text and a colour; the worse, the higher. Each query starts from `up`, which
Prometheus writes itself, or ends in a constant. So silence is a state too, and never an empty panel.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from scripts.dashboards.queries import (
    MEMORY_SHARE,
    ONLINE,
    PRIMARIES,
    REPLICAS,
    backup,
    every,
    members,
    reconciler,
    selected,
)

from shardwright.members.replication.failed_commands import REPLICATED

GREEN, BLUE, ORANGE, RED, NEUTRAL = "green", "blue", "orange", "red", "text"


@dataclass(frozen=True)
class State:
    """A state holds for each series that `condition` returns. With `overall`, it belongs to no single shard."""

    text: str
    colour: str
    condition: str
    overall: bool = False


def numbered(states: Sequence[State]) -> Iterator[tuple[int, State]]:
    """The states with their numbers. They are listed worst first."""
    return zip(range(len(states) - 1, -1, -1), states, strict=True)


def first_of(states: Sequence[State], by: str = "", *, overall: bool = True) -> str:
    """The number of the first state that holds, for each value of the labels `by`."""
    wanted = ((number, state) for number, state in numbered(states) if overall or not state.overall)
    return "\nor ".join(f"{number} * group by ({by}) ({state.condition})" for number, state in wanted)


def _per_shard(series: str) -> str:
    return f"count by (shard) ({series})"


_TARGETS = _per_shard(members("up"))
_ANSWERING = f"{members('redis_up')} == 1"
_SILENT = f"{every('up')} unless on (host, instance) {every('redis_up')} == 1"
_NOT_SAVING = f"{members('redis_rdb_last_bgsave_status')} == 0 or {members('redis_aof_last_write_status')} == 0"
_LOADING = f"{members('redis_loading_dump_file')} == 1"
# As in the alert RedisReplicaDiffers: the errors of Valkey 9 in a cluster count only together with a failed write.
_VALKEY_9 = members("redis_instance_info", 'redis_version="7.2.4"', 'valkey_version!~"[78][.].*"')
_FAILED_WRITES = members("redis_commands_failed_calls_total", f'cmd=~"{REPLICATED}"')
_DIFFERS = (
    f"{members('redis_unexpected_error_replies')} > 0 and on (host, instance) {REPLICAS}"
    f" unless on (host, instance) ({_VALKEY_9} and on (host, instance) {members('redis_cluster_enabled')} == 1"
    f" unless on (host, instance) {_FAILED_WRITES} > 0)"
)
_NO_EVICTION = members("redis_instance_info", 'maxmemory_policy="noeviction"')
_FULL = f"{MEMORY_SHARE} > 0.9 and on (host, instance) {_NO_EVICTION}"
_IN_SYNC = _per_shard(f"{members('redis_connected_slave_lag_seconds', ONLINE)} < 10")
_NODES = members("redis_cluster_known_nodes")

# Spares that redirect clients are members without a shard. For one that is down, only the past shows that.
_NODES_OF_SPARES = every("redis_cluster_known_nodes", 'shard=""')
_SPARES = f"count({every('up')} and on (host, instance) last_over_time({_NODES_OF_SPARES}[1d]) > 1) or vector(0)"
# A pod that is Pending or deleted is no target, so it is not even down. But the others still know it.
_KNOWN = f"(max({_NODES} or {every('redis_sentinel_master_slaves')} + 1) - ({_SPARES}))"
_SHARDS = f"max({members('redis_cluster_size')})"
_MISSING = f"{_KNOWN} - count({members('up')}) > 0"
_SHORT = f"{_TARGETS} < scalar({_KNOWN} / ({_SHARDS} or vector(1))) and on () ({_MISSING})"
# Only the past has the name of a shard without any pod. A shard that was removed on purpose is not missed by the others.
_VANISHED = (
    f"(count by (shard) (last_over_time({members('up')}[1d])) unless {_TARGETS})"
    f" and on () ({_SHARDS} > count({_TARGETS}) or absent({_ANSWERING}))"
)
_OPINIONS = every("redis_sentinel_master_status")
_SENTINELS_MISSING = f"max({every('redis_sentinel_master_sentinels')}) > count({_OPINIONS})"
# A Sentinel that is down has no metric that tells it from a spare, except in the past.
_SENTINELS = f"{every('up')} and on (host, instance) last_over_time({every('redis_sentinel_masters')}[1d])"
_UNWATCHED = f"({_SENTINELS}) unless on () {_OPINIONS} == 1"
# If only the exporter of a primary is down, its replicas still have a link to it.
_NO_PRIMARY = f"{_TARGETS} unless on (shard) {PRIMARIES} unless on (shard) {members('redis_master_link_up')} == 1"

HEALTH = (
    State("Nothing answers", RED, f"absent({_ANSWERING})", overall=True),
    State("No primary", RED, f"({_NO_PRIMARY}) or ({_VANISHED})"),
    State("Two primaries", RED, f"{_per_shard(PRIMARIES)} > 1"),
    State("Slots not served", RED, f"{members('redis_cluster_slots_ok')} < 16384", overall=True),
    State("Cluster down", RED, f"{members('redis_cluster_state')} == 0"),
    State("Sentinels see no primary", RED, _UNWATCHED, overall=True),
    State("Sentinels disagree", RED, f"count(count by (master_address) ({_OPINIONS})) > 1", overall=True),
    State("Sentinels lack a quorum", RED, f"{every('redis_sentinel_master_ckquorum_status')} == 0", overall=True),
    State("Not saving", RED, _NOT_SAVING),
    State("Replica differs", RED, _DIFFERS),
    State("Server down", ORANGE, f"({members('up')} unless on (host, instance) {_ANSWERING}) or ({_SHORT})"),
    State("Server missing", ORANGE, _MISSING, overall=True),
    State("Sentinel or spare down", ORANGE, f"({_SILENT}) or ({_SENTINELS_MISSING})", overall=True),
    State("Loading", ORANGE, _LOADING),
    State("Replica behind", ORANGE, f"{_TARGETS} - 1 > ({_IN_SYNC} or 0 * {_TARGETS})"),
    State("Nodes disagree", ORANGE, f"max({_NODES}) != min({_NODES})", overall=True),
    State("Memory almost full", ORANGE, _FULL),
    State("Healthy", GREEN, PRIMARIES),
)

SERVER = (
    State("Not scraped", RED, f"absent({selected('up')})", overall=True),
    State("Exporter down", RED, f"{every('up')} == 0"),
    State("Down", RED, _SILENT),
    State("Not saving", RED, _NOT_SAVING),
    State("Replica differs", RED, _DIFFERS),
    State("Loading", ORANGE, _LOADING),
    State("Replica, no link", ORANGE, f"{every('redis_master_link_up')} == 0"),
    State("Primary", GREEN, PRIMARIES),
    State("Replica", BLUE, REPLICAS),
    State("Sentinel", BLUE, every("redis_sentinel_masters")),
    State("Spare", NEUTRAL, every("up")),
)

_NEWEST, _DRILLED = backup("last_success_timestamp_seconds"), backup("drill_last_success_timestamp_seconds")
BACKUPS = (
    State("None yet", RED, f"{_NEWEST} == 0"),
    State("Too old", RED, f"time() - {_NEWEST} > {backup('max_age_seconds')}"),
    State("Drill failed", RED, f"{backup('drill_failed')} == 1"),
    State("Drill overdue", ORANGE, f"time() - {_DRILLED} > {backup('drill_max_age_seconds')}"),
    State("On schedule", GREEN, _NEWEST),
    State("Not reported", NEUTRAL, "vector(1)"),
)


def _phase(name: str, colour: str) -> State:
    return State(name, colour, reconciler("phase", f'phase="{name}"') + " == 1")


_PROVED = reconciler("proved")
RECONCILER = (
    _phase("Failed", RED),
    _phase("Blocked", RED),
    State("Member down", ORANGE, f"{reconciler('members_down')} > 0"),
    _phase("Degraded", ORANGE),
    _phase("Paused", ORANGE),
    _phase("Stopped", NEUTRAL),
    _phase("Proved", GREEN),
    State("Running", BLUE, _PROVED),
    State("Absent", RED, f"last_over_time({_PROVED}[1d])"),
    State("Not reported", NEUTRAL, "vector(1)"),
)

SERVERS_DOWN = f"(count({_SILENT}) or 0 * count({every('up')})) + (({_MISSING}) or vector(0))"
