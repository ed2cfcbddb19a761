"""The dashboard of one server."""

from __future__ import annotations

from scripts.dashboards.panels import Panel, document, graph, state_tile, tile, timeline, variable
from scripts.dashboards.queries import CLIENT_COMMANDS, LAG_BYTES, ONLINE, every, rate, selected
from scripts.dashboards.states import NEUTRAL, SERVER, first_of

# An instance that is no target has only the first state, which `absent` gives the labels of its selector.
STATE = f"max(({first_of(SERVER, 'host, instance')}) and on (host, instance) ({selected('up')} or absent({selected('up')})))"
USED, LIMIT = selected("redis_memory_used_bytes"), selected("redis_memory_max_bytes")
KEYS = f"sum({selected('redis_db_keys')})"
REPLICA = "replica {{slave_ip}}:{{slave_port}}"
IDLE = "No client sends commands"


def server() -> str:
    """The JSON of the dashboard."""
    rows = {
        "": _summary(),
        "Traffic": _traffic(),
        "Memory": _memory(),
        "Replication and persistence": _durability(),
    }
    on_host = every("up", 'host="$host"')
    host = variable("host", f"label_values({every('up')}, host)")
    instance = variable("instance", f"label_values({on_host}, instance)")
    return document(
        "server", "One Redis or Valkey server, chosen by the address of its exporter.", rows, host, instance
    )


def _summary() -> list[Panel]:
    saved = selected("redis_rdb_last_save_timestamp_seconds")
    return [
        state_tile("State", "Its role, or what is wrong with it.", STATE, SERVER, 6),
        tile("Uptime", "Time since its start.", f"max({selected('redis_uptime_in_seconds')})", "s"),
        tile("Keys", "In all databases.", KEYS),
        tile("Memory", "used_memory.", f"max({USED})", "bytes"),
        tile("Memory limit", "maxmemory.", f"max({LIMIT})", "bytes", words={0: ("none", NEUTRAL)}),
        tile(
            "AOF",
            "Whether it logs each write to disk.",
            f"max({selected('redis_aof_enabled')})",
            words={0: ("off", NEUTRAL), 1: ("on", NEUTRAL)},
        ),
        tile("Last snapshot", "Time since its last snapshot, or since its start.", f"time() - max({saved})", "s"),
        timeline("State over time", "Failovers and outages.", STATE, "$instance", SERVER).span(24).height(4),
    ]


def _traffic() -> list[Panel]:
    calls = rate(selected("redis_commands_total", CLIENT_COMMANDS))
    seconds = rate(selected("redis_commands_duration_seconds_total", CLIENT_COMMANDS))
    slowest = selected("redis_latency_percentiles_usec", CLIENT_COMMANDS, 'quantile="99"')
    return [
        graph("Commands", "Without those of monitoring and administration.", "ops", {"{{cmd}}": calls}, IDLE),
        graph(
            "Latency",
            "Mean time that the server spends on a command. It does not include the network or the queue.",
            "s",
            {"{{cmd}}": f"{seconds} / ({calls} > 0)"},
            IDLE,
        ),
        graph("Latency, 99th percentile", "Of all calls since the server's start.", "µs", {"{{cmd}}": slowest}, IDLE),
        graph(
            "Clients",
            "Open connections, and those that wait in a blocking command.",
            "short",
            {"connected": selected("redis_connected_clients"), "blocked": selected("redis_blocked_clients")},
        ),
        graph(
            "Errors",
            "Error replies, and connections over maxclients, per second. An exporter that may not read the slow log"
            " causes NOPERM.",
            "short",
            {
                "{{err}}": rate(selected("redis_errors_total")),
                "rejected connections": rate(selected("redis_rejected_connections_total")),
            },
        ),
        graph(
            "Network",
            "Includes replication.",
            "Bps",
            {
                "in": rate(selected("redis_net_input_bytes_total")),
                "out": rate(selected("redis_net_output_bytes_total")),
            },
        ),
        graph(
            "Processor",
            "100 % is one core. Commands run on one thread.",
            "percentunit",
            {kind: rate(selected(f"redis_cpu_{kind}_seconds_total")) for kind in ("user", "sys")},
        ).span(12),
        graph(
            "Hits and misses",
            "Reads per second that found their key, and that did not.",
            "short",
            {kind: rate(selected(f"redis_keyspace_{kind}_total")) for kind in ("hits", "misses")},
        ).span(12),
    ]


def _memory() -> list[Panel]:
    return [
        graph(
            "Memory and its limit",
            "If resident is far above used, memory is fragmented. If it is far below, the server may be swapping.",
            "bytes",
            {"used": USED, "resident": selected("redis_memory_used_rss_bytes"), "maxmemory": f"{LIMIT} > 0"},
        ),
        graph(
            "Evictions",
            "Keys per second that were deleted to stay below maxmemory, or because they expired.",
            "short",
            {kind: rate(selected(f"redis_{kind}_keys_total")) for kind in ("evicted", "expired")},
        ),
        graph(
            "Keys over time",
            "In all databases.",
            "short",
            {"all": KEYS, "with a time to live": f"sum({selected('redis_db_keys_expiring')})"},
        ),
    ]


def _durability() -> list[Panel]:
    silence = {
        REPLICA: selected("redis_connected_slave_lag_seconds", ONLINE),
        "primary {{master_host}}:{{master_port}}": f"{selected('redis_master_last_io_seconds_ago')} >= 0",
    }
    return [
        graph(
            "Replication lag",
            "Bytes that each replica in the shard of this server has not confirmed. Replicas confirm once a second.",
            "bytes",
            {REPLICA: f"({LAG_BYTES}) and on (shard) {selected('up')}"},
            "No replica is connected",
        ),
        graph(
            "Replication silence",
            "Time since it heard from its replicas or its primary. An idle primary sends a ping every 10 s.",
            "s",
            silence,
            "It has no replication link",
        ),
        graph(
            "Full syncs",
            "Replicas that it has sent all data since its start. A rising line means that they lose their place.",
            "short",
            {"full syncs": selected("redis_replica_resyncs_full")},
        ),
        graph(
            "Changes since the last snapshot",
            "Without AOF, a crash loses them on this server.",
            "short",
            {"changes": selected("redis_rdb_changes_since_last_save")},
        ),
        graph(
            "AOF size",
            "The log of writes, and its size after the last rewrite.",
            "bytes",
            {kind: selected(f"redis_aof_{kind}_size_bytes") for kind in ("current", "base")},
            "AOF is off",
        ),
        graph(
            "Fork time",
            "How long the latest snapshot or AOF rewrite blocked the server when it began.",
            "s",
            {"fork": selected("redis_latest_fork_seconds")},
        ),
    ]
