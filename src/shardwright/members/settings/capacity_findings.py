"""Checks that servers have room for more clients and more data, in both modes. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from shardwright.engines.product import USUAL_CLIENTS
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.silence_remedies import too_many_clients
from shardwright.members.settings.wanted import Wanted
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.server.limits import MAXCLIENTS, NEARLY, evictable_keys, memory_limit

POLICY = "maxmemory-policy"
KEEPS_ALL = "noeviction"
MORE_MEMORY = (
    "raise maxmemory in cluster.yml and deploy (it is set live), add shards, or delete keys; a restart frees nothing"
)
RESERVED_FILES = 32
"""Open files that a server keeps for itself."""


def client_limits(wanted: Wanted, servers: Mapping[Seat, ObservedServer]) -> Iterator[Finding]:
    """Report servers that have as many clients as they accept, and those that accept fewer than wanted."""
    chosen = dict(wanted.settings).get(MAXCLIENTS, "")
    least = int(chosen) if chosen.isdecimal() else USUAL_CLIENTS
    for seat, server in servers.items():
        found = server.settings.get(MAXCLIENTS, "")
        if not found.isdecimal():
            continue
        limit = int(found)
        yield from crowded(seat, server.port, server.load.clients + (server.load.replicas or 0), limit)
        if limit < least:
            yield _lowered(seat, limit, least, Severity.ERROR if chosen else Severity.WARNING)


def crowded(seat: Seat, port: int, clients: int, limit: int) -> Iterator[Finding]:
    """Report a server or Sentinel whose connections are at their limit, or nearly so."""
    if clients < limit * NEARLY:
        return
    is_full = clients >= limit
    effect = "refuses new ones" if is_full else "will soon refuse new ones"
    message = f"{seat} has {clients:,} connections of the {limit:,} that maxclients allows, and {effect}"
    severity = Severity.ERROR if is_full else Severity.WARNING
    yield Finding("clients-full", severity, seat.name, message, too_many_clients(seat, port))


def _lowered(seat: Seat, limit: int, least: int, severity: Severity) -> Finding:
    message = f"{seat} accepts {limit:,} clients at most, wanted {least:,}"
    if _is_file_limit(limit + RESERVED_FILES, least + RESERVED_FILES):
        hint = (
            f"allow its process {least + RESERVED_FILES:,} open files and restart it (systemd: LimitNOFILE is in its "
            "unit; service_manager: direct: ulimit -Hn of the user who deploys; pods: LimitNOFILE of the container "
            "runtime), or set maxclients in cluster.yml. If somebody has lowered it, run there: "
            f"CONFIG SET maxclients {least}"
        )
        return Finding("open-files-low", severity, seat.name, f"{message}: its open file limit may be too low", hint)
    hint = f"shardwright cli {ENVIRONMENT} {seat} CONFIG SET maxclients {least}  or set maxclients in cluster.yml"
    return Finding("setting-differs", severity, seat.name, f"{message}: maxclients was changed on the server", hint)


def _is_file_limit(files: int, needed: int) -> bool:
    """Whether a server that `needed` more open files may have settled for `files`. It does not report its limit.

    It lowers its request in steps of 16, or keeps the limit that it started with, which is a round number.
    """
    return (needed - files) % 16 == 0 or files % 16 == 0 or files % 100 == 0


def full_memory(seat: Seat, primary: ObservedServer) -> Iterator[Finding]:
    """Report a primary that can evict no key, and is full or nearly so. Replicas do not enforce the limit."""
    limit, used = memory_limit(primary.settings), primary.load.memory
    if not limit or used < limit * NEARLY or evictable_keys(primary.settings, primary.load.keys, primary.load.expiring):
        return
    policy = primary.settings.get(POLICY, KEEPS_ALL)
    evicts = "evicts no keys" if policy == KEEPS_ALL else "has no key that it may evict"
    does = "refuses writes with OOM" if used >= limit else "will soon refuse writes with OOM"
    message = f"{seat} uses {used:,} of {limit:,} bytes of maxmemory, {evicts} ({policy}) and {does}"
    yield Finding("memory-full", Severity.ERROR if used >= limit else Severity.WARNING, seat.name, message, MORE_MEMORY)
