"""`ServerLoad`: how many keys, bytes and clients one server has now, from the fields of `INFO`. Pure.

`setting_harms` uses it to judge changed settings.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from shardwright.server.aof_rewrite import AofRewrite
from shardwright.server.save_child import SaveChild

INFO_SECTIONS = ("replication", "persistence", "keyspace", "memory", "clients", "stats", "commandstats")
"""The sections with these fields. A missing field counts as 0."""
_KEYS = re.compile(r"keys=(\d{1,18})(?!\d)(?:,expires=(\d{1,18}))?", re.ASCII)
_FIELD_TTLS = re.compile(r"(subexpiry|keys_with_volatile_items)=[1-9]")
_CALLS = re.compile(r"calls=(\d{1,18})", re.ASCII)
_GOOD = "min_slaves_good_slaves"
_FLUSHES = ("cmdstat_flushall", "cmdstat_flushdb")
_OVERHEADS = ("used_memory_startup", "mem_clients_normal", "mem_cluster_links")
_IDLE = re.compile(r" idle=(\d{1,12}) flags=(\S+) ", re.ASCII)
_PLACE = re.compile(r" laddr=\S*:(\d{1,5}) .*? flags=(\S+) ", re.ASCII)
_LOOK = re.compile(r" age=[01] .* cmd=(NULL|auth|info|quit) ", re.ASCII)
"""A connection of the guard's watcher. It only sends INFO, and is over in a moment."""
_OUTPUT = re.compile(r" flags=(\S+) .*? omem=(\d{1,18}) ", re.ASCII)
_CLASSES = {"S": "replica", "P": "pubsub"}
"""Classes of `client-output-buffer-limit`, by the flag of their connections."""
_KEPT_WHILE_IDLE = frozenset("SMbPO")
"""Flags of connections that `timeout` does not close: replicas, primaries, blocked clients, subscribers, monitors."""


@dataclass(frozen=True, slots=True)
class ServerLoad:
    """The load of one server.

    Attributes:
        databases: number of keys, by number of the database.
        expiring: number of keys with a time to live, in all databases.
        memory: bytes that count towards `maxmemory`.
        uncounted: bytes that do not: buffers for replicas and for the append-only file.
        overhead: bytes of `memory` that the server would also use without keys.
        dataset: bytes of the keys and values themselves.
        clients: connections that count towards `maxclients`, including those of other nodes.
        client_memory: bytes of all clients' buffers together.
        largest_request, largest_reply: bytes of the largest buffers that a client used recently.
        replicas: number of online replicas; None if the server is itself a replica.
        attached: number of replicas, including those that wait for a full copy.
        received: bytes per second that a replica receives from its primary.
        backlog: bytes of recent changes that the server keeps for replicas that reconnect.
        backlog_used: how many of them it has filled. They count towards `maxmemory`.
        snapshot_failed: whether the last snapshot failed.
        idle: seconds since the last command of each client that `timeout` can disconnect; empty if not asked for.
        outputs: class and bytes of the output buffers of replicas and subscribers; empty if not asked for.
        evicted: keys that were evicted since the start.
        resident: bytes of the process in RAM, including fragmentation.
        changes: writes since the last snapshot or the start, including those that it read from its append-only file.
        snapshots: snapshots that it has begun since the start.
        flushes: calls of FLUSHALL and FLUSHDB since the start.
        full_copies: full copies that it has begun for replicas since the start.
        cut_off: clients that it has disconnected since the start because their output buffer was full. Redis 7.0 does
            not count them, so it is 0.
        counts_cut_off: whether it does.
        save_seconds: how long its last snapshot, full copy or rewrite took; 0 if it has made none.
        paused: whether writes wait, as after CLIENT PAUSE. Only Valkey 8.1 and newer tell that.
        replicated: bytes that it has received from primaries since the start.
        rewrite: the new append-only file that it is writing, if any.
        child: the process that saves for it, if any.
        good_replicas: replicas within `min-replicas-max-lag`; None if it needs none to accept writes.
        expiring_fields: whether a field of a hash has a time to live.
        libraries: number of function libraries.
        clock: its time, in seconds since 1970; None if that was not read. It is in the section ``server``.
    """

    databases: Mapping[int, int] = field(default_factory=dict)
    expiring: int = 0
    memory: int = 0
    dataset: int = 0
    clients: int = 0
    client_memory: int = 0
    largest_request: int = 0
    largest_reply: int = 0
    replicas: int | None = None
    received: int = 0
    backlog: int = 0
    snapshot_failed: bool = False
    idle: tuple[int, ...] = ()
    outputs: tuple[tuple[str, int], ...] = ()
    evicted: int = 0
    resident: int = 0
    changes: int = 0
    snapshots: int = 0
    flushes: int = 0
    full_copies: int = 0
    cut_off: int = 0
    paused: bool = False
    replicated: int = 0
    counts_cut_off: bool = True
    save_seconds: int = 0
    attached: int = 0
    uncounted: int = 0
    overhead: int = 0
    backlog_used: int = 0
    rewrite: AofRewrite | None = None
    child: SaveChild | None = None
    good_replicas: int | None = None
    expiring_fields: bool = False
    libraries: int = 0
    clock: float | None = field(default=None, compare=False)

    @property
    def has_ttls(self) -> bool:
        """Whether any key, or any field of a hash, has a time to live."""
        return bool(self.expiring) or self.expiring_fields

    @property
    def keys(self) -> int:
        """Number of keys in all databases."""
        return sum(self.databases.values())

    @classmethod
    def of(cls, info: Mapping[str, str]) -> ServerLoad:
        """Read the load from the fields of `INFO_SECTIONS`."""
        numbered = [(n, v) for n, v in info.items() if n[-1:].isdecimal()]  # only few fields end in a digit
        keyspace = {int(n[2:]): m for n, v in numbered if n[:2] == "db" and n[2:].isdecimal() and (m := _KEYS.match(v))}
        replicas = sum("state=online" in v for n, v in numbered if n[:5] == "slave" and n[5:].isdecimal())
        backlog_used = min(_number(info, "repl_backlog_histlen"), _number(info, "repl_backlog_size"))
        return cls(
            databases={number: int(found[1]) for number, found in sorted(keyspace.items())},
            expiring=sum(int(found[2] or 0) for found in keyspace.values()),
            memory=max(0, _number(info, "used_memory") - _number(info, "mem_not_counted_for_evict")),
            uncounted=_number(info, "mem_not_counted_for_evict"),
            overhead=backlog_used + sum(_number(info, name) for name in _OVERHEADS),
            backlog_used=backlog_used,
            dataset=_number(info, "used_memory_dataset"),
            clients=_number(info, "connected_clients") + _number(info, "cluster_connections"),
            client_memory=_number(info, "mem_clients_normal"),
            largest_request=_number(info, "client_recent_max_input_buffer"),
            largest_reply=_number(info, "client_recent_max_output_buffer"),
            replicas=None if info.get("role") == "slave" else replicas,
            attached=_number(info, "connected_slaves"),
            received=_number(info, "instantaneous_input_repl_kbps") * 1024,
            backlog=_number(info, "repl_backlog_size"),
            snapshot_failed=info.get("rdb_last_bgsave_status") == "err",
            evicted=_number(info, "evicted_keys"),
            resident=_number(info, "used_memory_rss"),
            changes=_number(info, "rdb_changes_since_last_save"),
            snapshots=_number(info, "rdb_saves"),
            flushes=sum(int(calls[1]) for name in _FLUSHES if (calls := _CALLS.match(info.get(name, "")))),
            full_copies=_number(info, "sync_full"),
            cut_off=_number(info, "client_output_buffer_limit_disconnections"),
            counts_cut_off="client_output_buffer_limit_disconnections" in info,
            save_seconds=max(_number(info, "rdb_last_bgsave_time_sec"), _number(info, "aof_last_rewrite_time_sec")),
            libraries=_number(info, "number_of_libraries"),
            paused=info.get("paused_actions", "none") != "none",
            replicated=_number(info, "total_net_repl_input_bytes"),
            rewrite=AofRewrite.of(info),
            child=SaveChild.of(info),
            good_replicas=_number(info, _GOOD) if _GOOD in info else None,
            expiring_fields=any(has_field_ttls(found.string) for found in keyspace.values()),
            clock=_number(info, "server_time_usec") / 1e6 or None,
        )

    def with_clients(self, client_list: Sequence[str]) -> ServerLoad:
        """Add `idle` and `outputs`, from lines of `CLIENT LIST`."""
        idle = (int(m[1]) for m in map(_IDLE.search, client_list) if m and not _KEPT_WHILE_IDLE & set(m[2]))
        found = (m for m in map(_OUTPUT.search, client_list) if m and int(m[2]))
        outputs = ((kind, int(m[2])) for m in found for flag, kind in _CLASSES.items() if flag in m[1])
        return replace(self, idle=tuple(idle), outputs=tuple(outputs))


def has_field_ttls(keyspace: str) -> bool:
    """Return whether any field of a hash has a time to live, from the text of `INFO keyspace`."""
    return bool(_FIELD_TTLS.search(keyspace))


def clients_at(client_list: Iterable[str], port: int) -> int:
    """Return how many clients use a port of the server, from lines of `CLIENT LIST`. Servers and guards don't count."""
    found = (_PLACE.search(line) for line in client_list if not _LOOK.search(line))
    return sum(1 for m in found if m and int(m[1]) == port and not {"S", "M"} & set(m[2]))


def _number(info: Mapping[str, str], name: str) -> int:
    """Return the integer part of a field."""
    text = info.get(name, "0").partition(".")[0]
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 20 else 0
