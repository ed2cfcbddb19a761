"""The failovers of `storage remount`, for tests without NFS."""

from __future__ import annotations

from collections.abc import Collection

from shardwright.members.replication.consent import require_consent
from shardwright.model.plan import Plan
from shardwright.model.seat import Seat
from shardwright.modes.mode import Maintenance


def hand_over(servers: Maintenance, failing: Collection[Seat]) -> Plan:
    """Plan them, allow no hazard, and carry them out."""
    plan = servers.plan_before_kill(failing)
    require_consent(plan, ())
    for phase in plan.phases:
        servers.carry_out_before_kill(phase)
    return plan
