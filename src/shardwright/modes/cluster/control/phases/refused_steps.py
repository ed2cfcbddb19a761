"""Decides what to do about refused steps: send them again, look at the cluster again, or end the run."""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.errors import ApplyError
from shardwright.model.plan import Failover, ForceFullResync, Phase, Promote, Replicate, SetEpoch, Until
from shardwright.modes.cluster.control.phases.apply import Refusal
from shardwright.server.error_replies import RefusalReason

TRIES = 5
"""Times in a row that moving or closing slots may end early for a reason that may pass.

After that, the run ends with an error.
"""
SHOWN = 6
"""Refused steps that a message names."""
UNTOUCHED = "No other server was sent these settings."
"""Added to the message if the first server refuses new settings."""


def may_retry(refusal: Refusal) -> bool:
    """Whether to send the step again: only if a replica does not know its primary yet."""
    return isinstance(refusal.step, Replicate) and refusal.reason is RefusalReason.UNKNOWN_NODE


def already_done(refusal: Refusal) -> bool:
    """Whether the step was refused because the cluster has changed since the last look.

    Examples: the node has become a replica or a primary by itself, its primary has failed, or gossip from an earlier
    run has introduced it to others, so that it needs no config epoch.
    """
    match refusal.step:
        case Failover() | Promote():
            return refusal.reason in (RefusalReason.NOT_A_REPLICA, RefusalReason.PRIMARY_DOWN)
        case ForceFullResync():
            return refusal.reason is RefusalReason.READONLY
        case SetEpoch():
            return refusal.reason is RefusalReason.KNOWS_OTHERS
        case _:
            return False


def refused_error(phase: Phase, refused: Sequence[Refusal]) -> ApplyError:
    """The error for refused steps of `phase` that end the run."""
    lines = "\n".join(f"- {refusal.step}: {refusal.message}" for refusal in refused[:SHOWN])
    if all(refusal.reason is RefusalReason.TOO_FEW_FILES for refusal in refused):
        return ApplyError(
            "open-files-low",
            f"{len(refused)} servers may open too few files for the wanted maxclients:\n{lines}",
            hint="raise their open file limit and restart them (systemd: LimitNOFILE is in the unit that was just "
            "written; service_manager: direct: ulimit -Hn of the user who deploys), or lower maxclients in "
            "cluster.yml",
        )
    if all(refusal.lost and refusal.reason is RefusalReason.NOREPLICAS for refusal in refused):
        return ApplyError(
            "replicas-unconfirmed",
            f"'{phase.name}': replicas did not confirm {len(refused)} of {len(phase.steps)} steps, {TRIES} times:\n{lines}",
            hint="run INFO replication on the primaries above: the lines slave0, slave1 and so on show which replica "
            "lags. Repair or stop it, then run the same command again",
        )
    tried = phase.until is Until.TESTED
    return ApplyError(
        "step-refused",
        f"'{phase.name}': {len(refused)} of {len(phase.steps)} steps were refused by the servers:\n{lines}"
        + (f"\n{UNTOUCHED}" if tried else ""),
        hint="fix what the server reports"
        + (", or undo the change in cluster.yml" if tried else "")
        + "; then run the same command again",
    )
