"""Which of the `file_defaults` running servers get live. The others wait for memory, or for a restart. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import replace

from shardwright.engines.values import bytes_of
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.seat import Seat
from shardwright.model.servers import HostSettings, Servers, defaults_on, settings_on
from shardwright.model.start_state import StartState
from shardwright.server.limits import NEARLY
from shardwright.server.replica_buffers import BACKLOG, OUTPUT_LIMITS, replica_limit
from shardwright.server.settings_diff import differing_settings


def due_defaults(
    servers: Servers, views: Mapping[Seat, ObservedServer], starts: Mapping[Seat, StartState]
) -> dict[str, str]:
    """The defaults that a run sets live: the files have them, a server lacks them, and all have the memory for them."""
    due: dict[str, str] = {}
    for seat, view in views.items():
        lines = starts[seat].lines if seat in starts else {}
        defaults = defaults_on(servers, seat.host)
        written = {name: value for name, value in defaults.items() if name in lines and name in view.settings}
        due |= differing_settings(written, view.settings, view.product, view.version)
    if BACKLOG in due and not all(has_room_for_backlog(servers, seat, view) for seat, view in views.items()):
        del due[BACKLOG]
    if OUTPUT_LIMITS in due and not _hosts_have_room(replica_limit(due).hard, views, starts):
        del due[OUTPUT_LIMITS]
    return due


def due_by_host(
    servers: Servers, views: Mapping[Seat, ObservedServer], starts: Mapping[Seat, StartState], dropped: Collection[str]
) -> tuple[HostSettings, ...]:
    """`Servers.by_host`, with the `due_defaults` of each host. It keeps those that smaller hosts have `dropped`."""
    hosts = []
    for host in servers.by_host:
        due = due_defaults(servers, {seat: view for seat, view in views.items() if seat.host == host.host}, starts)
        due |= {name: value for name, value in host.defaults if name in dropped}
        hosts.append(replace(host, settings=(*host.settings, *due.items())))
    return tuple(hosts)


def has_room_for_backlog(servers: Servers, seat: Seat, view: ObservedServer) -> bool:
    """Whether the default backlog could fill without an eviction, or a refused write."""
    backlog = bytes_of(defaults_on(servers, seat.host).get(BACKLOG, "0")) or 0
    maxmemory = bytes_of(settings_on(servers, seat.host).get("maxmemory", "0")) or 0
    load = view.load
    return backlog <= load.backlog or load.memory - load.backlog_used + backlog <= maxmemory * NEARLY


def _hosts_have_room(buffer: int, views: Mapping[Seat, ObservedServer], starts: Mapping[Seat, StartState]) -> bool:
    growth = Counter[str]()
    for seat, view in views.items():
        growth[seat.host] += max(0, buffer - replica_limit(view.settings).hard)
    return all(growth[seat.host] <= start.memory for seat, start in starts.items() if start.memory)
