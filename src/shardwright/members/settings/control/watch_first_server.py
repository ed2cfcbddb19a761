"""Watches the server that got new settings first. The others get them only if it stays healthy.

Servers apply limits (for clients, buffers, memory and the link to the primary) in a routine that runs once a second. So
a server can accept a setting and still fail a second later.
"""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.plan import Phase
from shardwright.model.seat import Seat
from shardwright.ports import Clock

Views = Mapping[Seat, ObservedServer]
"""The views of all servers at one moment."""
WATCHED = 2.0
"""The server must stay healthy for this many seconds."""


class SettingsTrial:
    """Waits for the servers of `phase`. `before` has their views from before the change."""

    def __init__(self, phase: Phase, before: Views, clock: Clock) -> None:
        self._seats = {step.node for step in phase.steps}
        self._before = before
        self._clock = clock
        self._well_since: float | None = None

    def lacks(self, state: Views, unmet: Mapping[Seat, str]) -> Mapping[Seat, str]:
        """What is still missing on each server; empty when the trial is over.

        `unmet` are the settings that are not applied yet.
        """
        lacking = dict(unmet) or {seat: lack for seat in self._seats if (lack := self._unwell(seat, state))}
        if lacking:
            self._well_since = None
            return lacking
        now = self._clock.now()
        self._well_since = now if self._well_since is None else self._well_since
        if now - self._well_since < WATCHED:
            return dict.fromkeys(self._seats, f"has the settings, and is watched for {WATCHED:g} s")
        return {}

    def _unwell(self, seat: Seat, state: Views) -> str:
        """Why the server is not healthy; empty if it is.

        A link to the primary that was down before does not count: the new settings may be the repair.
        """
        now, old = state[seat], self._before[seat]
        if now.run_id != old.run_id:
            return "was restarted since it got the settings"
        return "has lost the link to its primary" if old.primary_link_up and not now.primary_link_up else ""
