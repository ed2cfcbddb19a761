"""Which servers lose much of their data to new settings, and when that has ended. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.engines.values import bytes_of
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.backup import SaveSnapshot
from shardwright.model.plan import Configure, Phase, PhaseKind, RewriteAof, Step, Until
from shardwright.model.seat import Seat
from shardwright.server.limits import evictable_keys
from shardwright.server.load import ServerLoad

_SAVE_LIMIT = 300.0
"""Seconds for which the saves may stand still."""
_MARGIN = 1.05
"""A full cache under writes stays around its `maxmemory`, and its replicas may need a little more."""


def has_to_evict(load: ServerLoad, settings: Mapping[str, str]) -> bool:
    """Whether a server is well above its `maxmemory`, and has keys that its primary may evict."""
    maxmemory = bytes_of(settings.get("maxmemory", "0")) or 0
    is_over = 0 < maxmemory * _MARGIN < load.memory
    return is_over and evictable_keys(settings, load.keys, load.expiring) > 0


def shrink_phase(phase: Phase, views: Mapping[Seat, ObservedServer], links: Mapping[Seat, Seat]) -> Phase | None:
    """The repair after `phase`: new files for the servers that it makes evict. `links` has each replica's primary."""
    settings: dict[Seat, dict[str, str]] = {}
    limited = set[Seat]()
    for step in phase.steps:
        if isinstance(step, Configure) and step.node in views:
            settings.setdefault(step.node, dict(views[step.node].settings))[step.setting] = step.value
            if step.setting in ("maxmemory", "maxmemory-policy"):
                limited.add(step.node)
    primaries = [seat for seat in limited if views[seat].load.replicas is not None]
    evicting = {seat for seat in primaries if has_to_evict(views[seat].load, settings[seat])}

    steps: list[Step] = []
    for seat, view in views.items():
        if links.get(seat, seat) not in evicting:
            continue
        # The same phase may have changed the persistence.
        now = settings.get(seat, view.settings)
        if now.get("appendonly") == "yes":
            steps.append(RewriteAof(seat))
        elif now.get("save"):
            steps.append(SaveSnapshot(seat))
    if not steps:
        return None
    return Phase("shrink the files", tuple(steps), Until.CONFIGURED, _SAVE_LIMIT, kind=PhaseKind.REPAIR)
