"""The rule for a rolling restart that nobody has asked for, such as the one for a security patch. Pure.

It holds for hosts and pods, and for all reasons together: they share one roll. A roll that is put off is only a warning.
The run ends as it would have without it.

No consent counts here. An `--allow` that stands in a pipeline was given for another change, at another time.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.model.plan import Hazard
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import listed

WATCHER = "the watcher that keeps a cut-off primary's last writes"


@dataclass(frozen=True, slots=True)
class RunFacts:
    """What decides about the roll. The defaults are those of a run that rolls.

    Attributes:
        restores: whether the run is a restore or a rebuild.
        is_partial: whether it leaves hosts or stages out, as `--limit`, `apply` and `restart` do.
        has_plan_file: whether it writes or follows a saved plan.
        may_restart: False if the user has forbidden restarts.
        is_healthy: whether all members run, and nothing is wrong with them.
        changes_more: whether the run changes anything else.
        is_awaited: whether a reconciler becomes Ready only with this run. Helm may give up, and roll back, meanwhile.
        hazards: those of the roll's own plan, whether they are allowed or not.
        losses: what its restarts would take from clients, such as ``the user shop``, with the hint that keeps each.
        failure: why the patch can't be had, or why the roll has no plan, in words; empty if nothing says so.
    """

    restores: bool = False
    is_partial: bool = False
    has_plan_file: bool = False
    may_restart: bool = True
    is_healthy: bool = True
    changes_more: bool = False
    is_awaited: bool = False
    hazards: Sequence[Hazard] = ()
    losses: Mapping[str, str] = field(default_factory=dict)
    failure: str = ""


def obstacle(facts: RunFacts) -> str:
    """Why the roll is put off, in words; empty if this run rolls."""
    # These three come first: the next deploy would meet them again.
    if facts.hazards:
        first = facts.hazards[0]
        return f"{first.harm} [{first.code}]"
    if facts.losses:
        return f"it would drop what was made by hand: {listed(facts.losses)}"
    if facts.failure:
        return facts.failure
    if facts.restores:
        return "this run is a restore"
    if facts.is_partial:
        return "this run is not a whole deploy to all members"
    if facts.has_plan_file:
        return "a saved plan has only the restarts that cluster.yml asks for"
    if not facts.may_restart:
        return "this run may not restart servers"
    if not facts.is_healthy:
        return "not all members are healthy"
    if facts.changes_more:
        return "this run has other changes"
    if facts.is_awaited:
        return "the reconciler first proves the cluster as it is"
    return ""


def put_off(name: str, gains: Sequence[str], facts: RunFacts, *, way_out: str) -> Finding | None:
    """The warning that the roll is put off; None if this run rolls, or if a roll would gain nothing.

    Args:
        name: that of the deployment.
        gains: what the roll would bring, each as a noun: ``Valkey 9.1.5, with security fixes``.
        facts: of this run.
        way_out: how to ask for the roll on this platform. It is the hint if later deploys would not roll either.
    """
    why = obstacle(facts)
    if not gains or not why:
        return None
    message = f"the rolling restart for {' and for '.join(gains)} is put off: {why}"
    if facts.hazards or facts.failure:
        hint = way_out
    elif facts.losses:
        hint = "\n- ".join(("declare what clients need:", *facts.losses.values(), f"or give it up: {way_out}"))
    else:
        hint = "the next whole deploy does it, if all members are healthy and it has no other changes"
    return Finding("roll-put-off", Severity.WARNING, name, message, hint)
