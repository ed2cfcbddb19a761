"""The choice of the primary never erases the data that the user means to keep."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.sentinel.deployments import A, B, C, but, formed, fresh, server, wanted

from shardwright.errors import PlanError
from shardwright.modes.sentinel.choose_primary import choose_primary
from shardwright.modes.sentinel.plan import plan
from shardwright.modes.sentinel.state import State


def test_the_named_server_does_not_first_copy_another() -> None:
    made = plan(replace(wanted(), asked_primary=C), but(formed(), servers={C: server(C, writable=True)}))
    copies = [str(step) for step in made.steps if "replica of" in str(step)]
    assert copies == [f"make {A} a replica of {C}", f"make {B} a replica of {C}"]
    assert ("overwrites-primary", A.name) in [(hazard.code, hazard.subject) for hazard in made.hazards]


def test_a_standalone_server_stays_the_primary_while_it_is_empty() -> None:
    assert choose_primary(wanted(), but(fresh(), servers={C: server(C, keys=0, writable=True)})) == C


def test_a_detached_server_does_not_win_over_newer_replicas() -> None:
    left, now = replace(C, leaving=True), {"histories": ("new", "")}
    servers = {A: server(A, B, **now), B: server(B, A, **now), left: server(C, histories=("old", ""))}
    with pytest.raises(PlanError, match="which one is the primary"):
        choose_primary(replace(wanted(), nodes=(A, B), spares=(left,)), State(servers, {}, {}))
