"""All defaults that are in each server's file, but that a running server may lack: see `sized_defaults`. Pure."""

from __future__ import annotations

from shardwright.model.servers import HostSettings, Settings
from shardwright.server.sized_defaults import SIZED_DEFAULTS, sized_defaults
from shardwright.spec.model import ClusterSpec

LATENCY_MONITOR = "latency-monitor-threshold"
STALL_MILLISECONDS = 100
"""The server keeps the last 160 stalls of each kind that take this long. Nothing else shows a stall afterwards."""
FILE_DEFAULTS = (*SIZED_DEFAULTS, LATENCY_MONITOR)


def file_defaults(spec: ClusterSpec) -> Settings:
    """The defaults that `cluster.yml` leaves open."""
    if any(name.lower() == LATENCY_MONITOR for name, _ in spec.settings):
        return sized_defaults(spec)
    return (*sized_defaults(spec), (LATENCY_MONITOR, str(STALL_MILLISECONDS)))


def sized_by_host(spec: ClusterSpec) -> tuple[HostSettings, ...]:
    """See `Servers.by_host`."""
    return tuple(
        HostSettings(memory.host, (("maxmemory", str(memory.maxmemory)),), file_defaults(spec.on_host(memory.host)))
        for memory in spec.memories
    )
