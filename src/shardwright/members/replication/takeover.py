"""What a plan needs to take over servers. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Restart, steps_of


def may_have_foreign_commands(old_server: ObservedServer) -> bool:
    """Whether its files may have commands under the names of `rename-command`, which our server can't load."""
    return old_server.aof_enabled


def takeover_hazards(phases: Iterable[Phase | None]) -> tuple[Hazard, ...]:
    """One hazard for all takeovers in `phases`; none if they have none."""
    names = [str(step.node) for step in steps_of(phases) if isinstance(step, Restart) and step.takes_over]
    if not names:
        return ()
    text = f"the old services of {', '.join(names)} are stopped and disabled, one at a time; ours start in their place"
    return (Hazard(HazardKind.TAKE_OVER, names[0], text),)
