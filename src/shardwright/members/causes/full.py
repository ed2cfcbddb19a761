"""The rules for "it is full": what holds a server's memory, and who holds its connections. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping

from shardwright.members.causes.symptoms import Symptoms, client_words
from shardwright.members.settings.capacity_findings import MORE_MEMORY, crowded
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count, duration, size
from shardwright.server.limits import NEARLY
from shardwright.server.replies import printable

LEAST_HELD = 4 << 20
"""Fewer bytes explain nothing."""
LARGE_SHARE, SHARE_WHEN_FULL = 0.25, 0.1
"""Shares of `maxmemory` from which something other than keys is named."""
TIGHT = 0.75
"""Share of `maxmemory` from which a server that has ever refused a write is watched for a moment."""
LEAST_WASTE = 64 << 20
"""Bytes outside of `maxmemory` from which they are named."""
TRACKED_BYTES = 40
"""Roughly what a server needs to remember that one client has read one key."""
_ACTIVITIES = {"O": "runs MONITOR", "P": "is a subscriber", "x": "has an open MULTI"}
"""By the flag of a client."""


def needs_clients(server: Symptoms) -> bool:
    """Whether a rule would name a client."""
    limit = server.number("maxclients")
    return _is_much(server, server.load.client_memory) or 0 < limit * NEARLY <= _connections(server)


def may_refuse_writes(server: Symptoms) -> bool:
    """Whether a primary has refused writes for lack of memory, and still has little."""
    is_tight = 0 < server.number("maxmemory") * TIGHT <= server.load.memory
    return server.is_primary and is_tight and _refusals(server.info) > 0


def is_on_the_brink(server: Symptoms) -> bool:
    """Whether such a primary can't make room either. That is worth a longer look."""
    return may_refuse_writes(server) and not server.may_evict


def refused_writes(server: Symptoms) -> Iterator[Finding]:
    """A full server may be below its limit whenever we look: the buffer of each write takes it over."""
    refused = _refusals(server.later) - _refusals(server.info)
    if refused > 0 and server.is_primary:
        text = (
            f"{server.seat} uses {server.load.memory:,} of {server.number('maxmemory'):,} bytes of maxmemory, and has "
            f"just refused {count(refused, 'write')} with OOM"
        )
        yield Finding("memory-full", Severity.ERROR, server.seat.name, text, MORE_MEMORY)


def earlier_refusals(server: Symptoms) -> Iterator[Finding]:
    """Rare failures slip between two looks. A server counts them, but does not say when they were."""
    since = f"since its start {duration(server.number('uptime_in_seconds'))} ago"
    if server.is_primary and (refused := _refusals(server.info)):
        text = f"{server.seat} has refused {count(refused, 'write')} with OOM {since}"
        hint = "if that number grows, raise maxmemory in cluster.yml and deploy, or write smaller values"
        yield Finding("memory-exceeded", Severity.INFO, server.seat.name, text, hint)
    if dropped := server.number("evicted_clients"):
        text = f"{server.seat} has disconnected {count(dropped, 'client')} because of maxmemory-clients {since}"
        hint = "its log names them after 'Evicting client'. If they need that memory, raise maxmemory-clients"
        yield Finding("memory-exceeded", Severity.INFO, server.seat.name, text, hint)


def _refusals(info: Mapping[str, str]) -> int:
    calls = info.get("errorstat_OOM", "").removeprefix("count=")
    return int(calls) if calls.isdecimal() else 0


def client_memory(server: Symptoms) -> Iterator[Finding]:
    """Buffers of clients count towards `maxmemory`, so they evict keys or stop writes."""
    held = sum(client.memory for client in server.clients) or server.load.client_memory
    if not _is_much(server, held):
        return
    largest = max(server.clients, key=lambda client: client.memory, default=None)
    if largest is not None and largest.memory >= held * LARGE_SHARE:
        activities = "".join(f" and {words}" for flag, words in _ACTIVITIES.items() if flag in largest.flags)
        text = (
            f"the client {client_words(largest.address, largest.name)} holds {size(largest.memory)} in buffers on "
            f"{server.seat}; it connected {duration(largest.age)} ago{activities}"
        )
        hint = f"disconnect it:  {server.cli} CLIENT KILL ID {largest.id}  To limit all clients, set maxmemory-clients"
    else:
        clients = count(server.number("connected_clients"), "client")
        text = f"the buffers of {clients} hold {size(held)} on {server.seat}"
        by_host = Counter[str]()
        for client in server.clients:
            by_host[client.host] += client.memory
        for host, memory in by_host.most_common(1):
            text += f"; those from {printable(host)} hold {size(memory)}"
        hint = f"stop those with the largest tot-mem:  {server.cli} CLIENT LIST  To limit them, set maxmemory-clients"
    yield Finding("memory-held", Severity.INFO, server.seat.name, text, hint)


def script_memory(server: Symptoms) -> Iterator[Finding]:
    """Each different script stays in memory. Newer servers drop those of EVAL, but not those of SCRIPT LOAD."""
    held = server.number("used_memory_scripts_eval")
    if _is_much(server, held):
        scripts = count(server.number("number_of_cached_scripts"), "cached script holds", "cached scripts hold")
        text = f"{scripts} {size(held)} on {server.seat}"
        hint = (
            f"drop them:  {server.cli} SCRIPT FLUSH ASYNC  Clients must then load theirs again. Pass values to a script "
            "as arguments, not in its text"
        )
        yield Finding("memory-held", Severity.INFO, server.seat.name, text, hint)


def tracking_memory(server: Symptoms) -> Iterator[Finding]:
    """A server remembers who caches a key until that changes, even if the client is gone. It counts this as data."""
    keys, reads = server.number("tracking_total_keys"), server.number("tracking_total_items")
    held = reads * TRACKED_BYTES
    if _is_much(server, held):
        text = (
            f"CLIENT TRACKING holds roughly {size(held)} on {server.seat}, for {reads:,} reads of {count(keys, 'key')}"
        )
        hint = (
            f"set  tracking-table-max-keys: {max(1, keys // 10)}  in cluster.yml, and deploy. The server frees the rest "
            "while any client has CLIENT TRACKING ON. To prevent it, track with BCAST"
        )
        yield Finding("memory-held", Severity.INFO, server.seat.name, text, hint)


def link_memory(server: Symptoms) -> Iterator[Finding]:
    """PUBLISH goes to each node of a cluster, and by default nothing limits what waits for a slow one."""
    held = server.number("mem_cluster_links")
    if _is_much(server, held):
        text = f"messages for other nodes hold {size(held)} on {server.seat}"
        hint = (
            f"check the node with the largest send-buffer-used:  {server.cli} CLUSTER LINKS  To prevent it, use SPUBLISH "
            "instead of PUBLISH, or set cluster-link-sendbuf-limit"
        )
        yield Finding("memory-held", Severity.INFO, server.seat.name, text, hint)


def backlog_memory(server: Symptoms) -> Iterator[Finding]:
    """The backlog takes the place of keys. It is always there, so only a large one is a cause."""
    held, limit = server.load.backlog_used, server.number("maxmemory")
    if server.is_primary and limit and held >= max(LEAST_HELD, limit * LARGE_SHARE):
        text = f"the replication backlog holds {size(held)} on {server.seat}, of a maxmemory of {size(limit)}"
        hint = "lower repl-backlog-size, or raise maxmemory in cluster.yml, and deploy"
        yield Finding("memory-held", Severity.INFO, server.seat.name, text, hint)


def replica_memory(server: Symptoms) -> Iterator[Finding]:
    """Writes that wait for a replica come on top of `maxmemory`."""
    held = server.number("mem_clients_slaves")
    if held >= LEAST_WASTE:
        text = f"{size(held)} of writes wait on {server.seat} for a replica or a backup"
        hint = "check the host and the network of the replica with the largest lag; during a full sync, wait"
        yield Finding("memory-overhead", Severity.INFO, server.seat.name, text, hint)


def lua_memory(server: Symptoms) -> Iterator[Finding]:
    """Compiled scripts and their garbage come on top of `maxmemory`."""
    held = server.number("used_memory_vm_eval")
    if held >= LEAST_WASTE:
        text = f"Lua holds {size(held)} on {server.seat}, for compiled scripts and their data"
        hint = f"free it:  {server.cli} SCRIPT FLUSH ASYNC  Clients must then load their scripts again"
        yield Finding("memory-overhead", Severity.INFO, server.seat.name, text, hint)


def fragmentation(server: Symptoms) -> Iterator[Finding]:
    """The process keeps memory that it does not use. Lua's own memory is in use, but may not be counted."""
    used, resident = server.number("used_memory"), server.load.resident
    waste = resident - used - server.number("used_memory_vm_total")
    if waste < max(LEAST_WASTE, used / 2):
        return
    peak = size(server.number("used_memory_peak"))
    text = f"{server.seat} has {size(resident)} in RAM, but uses {size(used)} (fragmentation); its peak was {peak}"
    hint = (
        f"new keys reuse that memory. If the host needs it:  {server.cli} MEMORY PURGE  If that frees too little, "
        "restart the server"
    )
    yield Finding("memory-overhead", Severity.INFO, server.seat.name, text, hint)


def evictions(server: Symptoms) -> Iterator[Finding]:
    """A server counts its evictions, but does not say when they were."""
    if server.load.evicted and server.is_primary:
        text = (
            f"{server.seat} has evicted {count(server.load.evicted, 'key')} since its start "
            f"{duration(server.number('uptime_in_seconds'))} ago, and has {server.load.keys:,}"
        )
        yield Finding("keys-evicted", Severity.INFO, server.seat.name, text)


def sentinel_connections(server: Symptoms) -> Iterator[Finding]:
    """Each mode checks the connections of its servers itself."""
    if "sentinel_masters" in server.info and (limit := server.number("maxclients")):
        yield from crowded(server.seat, server.number("tcp_port"), _connections(server), limit)


def key_memory(server: Symptoms) -> int:
    """The bytes that keys and values hold."""
    return max(0, server.load.dataset - server.number("tracking_total_items") * TRACKED_BYTES)


def busiest_host(server: Symptoms) -> str:
    """Who has the most connections, in words; empty if that is unknown."""
    for host, connections in Counter(client.host for client in server.clients).most_common(1):
        return f"{connections:,} come from {printable(host)}"
    return ""


def _connections(server: Symptoms) -> int:
    return server.load.clients + server.load.attached


def _is_much(server: Symptoms, held: int) -> bool:
    limit = server.number("maxmemory")
    if not limit:
        return held >= max(LEAST_WASTE, server.load.memory * LARGE_SHARE)
    is_full = server.load.memory >= limit * NEARLY
    return held >= max(LEAST_HELD, limit * (SHARE_WHEN_FULL if is_full else LARGE_SHARE))
