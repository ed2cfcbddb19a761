"""Whether a server has the memory for a fork: for a snapshot, a rewrite of its append-only file, or a full copy. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum

from shardwright.engines import Version
from shardwright.errors import SpecError
from shardwright.model.report import Finding, MemberRow, Report, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import size
from shardwright.server.limits import SMALL_DATA, memory_limit
from shardwright.server.load import ServerLoad
from shardwright.server.running_settings import ServerFacts

FORK_SHARE = 0.25
"""Share of a server's memory that must be free: while its child process runs, each changed page is duplicated."""
UNKNOWN_ROOM = 256 << 20
"""Bytes that forks may take together on a host whose free memory is not known."""
_COPIED_SIZES = range(9 << 10, 34 << 10)
"""Bytes that a key takes, as the allocator rounds them, if its value is a string of 8 to 32 KiB."""


class Limit(StrEnum):
    """What limits the memory of a server."""

    HOST = "host"
    CGROUP = "cgroup"
    POD = "pod"
    COMMIT = "commit"
    """With ``vm.overcommit_memory=2``, the kernel refuses a fork unless all of the server's memory fits a second time."""


@dataclass(frozen=True, slots=True)
class MemoryRoom:
    """One limit: its `total` bytes, and how many of them are `free` or only hold cached files."""

    limit: Limit
    total: int
    free: int

    @property
    def for_forks(self) -> int:
        """What is free, in the measure of `FORK_SHARE`."""
        return int(self.free * FORK_SHARE) if self.limit is Limit.COMMIT else self.free


@dataclass(frozen=True, slots=True)
class Fork:
    """The fork with which a server makes a snapshot or a full copy.

    Attributes:
        need: bytes that it may take.
        room: where it takes them, in words. Forks with the same room share `free`.
        free: bytes that are free there.
    """

    need: int
    room: str
    free: int


def fork_need(load: ServerLoad) -> int:
    """Return the bytes that a fork of this server may take."""
    return int(load.memory * FORK_SHARE)


def copied_by_save(server: ServerFacts, load: ServerLoad) -> int:
    """Return the bytes that a save may duplicate without any write, once the server is full; 0 for most data.

    Since 8.1, Valkey's child frees each string that it has saved. For strings of 8 to 32 KiB, it then compresses the
    next one into that memory, which the server still uses. So the kernel copies up to all of the data.
    """
    if server.product != "valkey" or server.settings.get("rdbcompression", "yes") != "yes":
        return 0
    if not load.keys or load.dataset < SMALL_DATA or load.dataset // load.keys not in _COPIED_SIZES:
        return 0
    try:
        frees_strings = Version.parse(server.version).series >= (8, 1)
    except SpecError:
        return 0
    return max(load.memory, memory_limit(server.settings)) if frees_strings else 0


def fork_on_host(seat: Seat, load: ServerLoad, free: int | None) -> Fork:
    """Return a fork that shares the `free` bytes of its host with those of other servers; None: they are not known."""
    return Fork(fork_need(load), f"the host {seat.host}", UNKNOWN_ROOM if free is None else free)


def fork_in_pod(seat: Seat, load: ServerLoad, limit: int, request: int) -> Fork:
    """Return the fork of a pod with this limit and this request of memory; 0 for none.

    The node keeps only the request free for the pod. A fork that needs more shares the node's memory, which is not known.
    """
    reserved = request or limit  # as Kubernetes fills it in
    if load.memory + fork_need(load) > reserved:
        return fork_on_host(seat, load, None)
    return Fork(fork_need(load), f"the pod {seat}", (limit or reserved) - load.memory)


_PLACES = {
    Limit.HOST: "on its host",
    Limit.CGROUP: "in its cgroup",
    Limit.POD: "in its container",
    Limit.COMMIT: "under its host's CommitLimit",
}


def members(report: Report) -> list[MemberRow]:
    """The servers of all shards."""
    return [row for shard in report.shards for row in (shard.primary, *shard.replicas) if row is not None]


def fork_findings(report: Report, rooms: Mapping[str, tuple[MemoryRoom, ...]]) -> Iterator[Finding]:
    """A warning for each server that lacks the memory for a fork. `rooms` has the known limits, by server."""
    for server in members(report):
        short = [room for room in rooms.get(server.node, ()) if _need(server, room) > room.free]
        if short and server.memory >= SMALL_DATA:
            tightest = max(short, key=lambda room: _need(server, room) - room.free)
            yield _finding(server, tightest, sharded=bool(report.slots_wanted))
        if server.copied and (smallest := min(rooms.get(server.node, ()), key=lambda room: room.free, default=None)):
            yield from _copy_findings(server, smallest)


def _copy_findings(server: MemberRow, room: MemoryRoom) -> Iterator[Finding]:
    """It warns before the server is full, because the first save that does not fit ends all members of its shard."""
    free = max(0, room.free - max(0, server.copied - server.memory))
    if server.copied > free:
        message = (
            f"{server.node} has values of 8 to 32 KiB on average. Valkey duplicates such strings while it compresses "
            f"them, so a save or a full sync may need up to {size(server.copied)} more, even without writes; "
            f"{size(free)} of {size(room.total)} would be free {_PLACES[room.limit]}: the kernel may kill it"
        )
        hint = "write  rdbcompression: no  under settings, and deploy, if the disks have room for uncompressed files"
        yield Finding("fork-lacks-memory", Severity.WARNING, server.node, message, f"{hint}; or lower maxmemory")


def _need(server: MemberRow, room: MemoryRoom) -> int:
    return server.memory if room.limit is Limit.COMMIT else int(server.memory * FORK_SHARE)


def _finding(server: MemberRow, room: MemoryRoom, *, sharded: bool) -> Finding:
    need = _need(server, room)
    harm = "the fork would fail" if room.limit is Limit.COMMIT else "under writes, the kernel may kill it or its child"
    message = (
        f"{server.node} holds {size(server.memory)}, and its fork for a save or a full sync may need {size(need)} more; "
        f"{size(room.free)} of {size(room.total)} are free {_PLACES[room.limit]}: {harm}"
    )
    lacking = need - room.free
    enough = _mebibytes(room.total + lacking)
    fitting = int((server.memory + room.free) / (1 + FORK_SHARE)) >> 20
    smaller = (
        f"; or {'add shards or ' if sharded else ''}delete keys until it holds {fitting} MiB, and set maxmemory to that"
    )
    hints = {
        Limit.HOST: f"free or add at least {_mebibytes(lacking)} MiB of memory on {server.host}{smaller}",
        Limit.CGROUP: f"raise MemoryMax of its unit, or the limit of its container, to at least {enough}M{smaller}",
        Limit.POD: f"set kubernetes.resources.limits.memory to at least {enough}Mi, and deploy{smaller}",
        Limit.COMMIT: f"on {server.host}: sysctl vm.overcommit_memory=1",
    }
    return Finding("fork-lacks-memory", Severity.WARNING, server.node, message, hints[room.limit])


def _mebibytes(count_bytes: int) -> int:
    """Rounded up."""
    return -(-count_bytes >> 20)
