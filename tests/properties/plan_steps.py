"""The steps of a plan, in a form that can be compared."""

from __future__ import annotations

from shardwright.model.plan import Plan, Step


def steps_of(made: Plan) -> list[tuple[str, frozenset[Step]]]:
    """The phases that do something; steps of one have no order. Those without steps only wait."""
    return [(phase.name, frozenset(phase.steps)) for phase in made.phases if phase.steps]
