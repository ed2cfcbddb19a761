"""`require_consent` rejects a plan unless the user allowed each of its hazards by name."""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.model.consent import missing_consent
from shardwright.model.plan import Plan


def require_consent(made: Plan, allowed: Iterable[str]) -> None:
    """Reject a plan with a hazard that the user did not allow by name.

    Raises:
        PlanError: ``hazard-not-allowed``. The message names each hazard and the option that allows it.
    """
    refusal = missing_consent(made.hazards, set(allowed), "the plan")
    if refusal is not None:
        raise refusal
