"""Puts settings that need more memory behind the restarts that bring it. Pure.

A server with the higher limit waits, too. Replicas ignore `maxmemory` and store whatever their primary has, so after any
failover it would fill those that still have the old limit.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from shardwright.engines.values import bytes_of
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.settings.setting_trials import setting_steps
from shardwright.members.settings.wanted import Wanted
from shardwright.model.plan import Configure, Phase, Until
from shardwright.model.resize import Resize
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.model.start_state import StartState
from shardwright.server.limits import memory_limit
from shardwright.server.pending_settings import awaiting_memory


def resize_of(views: Mapping[Seat, ObservedServer], starts: Mapping[Seat, StartState]) -> Resize:
    """The limits that change, and the settings that have to wait for them."""
    present = {memory_limit(view.settings) for view in views.values()}
    growing, waiting = set[Seat](), set[str]()
    for seat, start in starts.items():
        if not start.oversized or seat not in views:
            continue
        growing.add(seat)
        wanted = bytes_of(start.lines.get("maxmemory", "0")) or 0
        for maxmemory in present:
            waiting |= awaiting_memory(start.oversized, maxmemory, wanted)
    lower = {seat: start.lower_limit for seat, start in starts.items() if start.lower_limit}
    return Resize(frozenset(growing), frozenset(waiting), frozenset(lower), min(lower.values(), default=0))


def waiting_settings_phase(
    topology: Wanted, views: Mapping[Seat, ObservedServer], restarted: Collection[Seat]
) -> Phase | None:
    """The phase for the end of a plan. `restarted` are the servers that the run has restarted by then."""
    resize = topology.resize
    if not resize.waiting or any(seat in resize.growing and seat not in restarted for seat in topology.nodes):
        return None
    steps: list[Configure] = []
    for seat in topology.nodes:
        wanted = {name: value for name, value in settings_on(topology, seat.host).items() if name in resize.waiting}
        # Under the old `maxmemory`, another policy could evict keys or refuse writes.
        steps += sorted(setting_steps(seat, views[seat], wanted), key=lambda step: step.setting != "maxmemory")
    return Phase("use the new memory", tuple(steps), Until.CONFIGURED, 30.0) if steps else None
