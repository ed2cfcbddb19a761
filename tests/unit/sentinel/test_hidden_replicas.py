"""Sentinels count a replica with `replica-announced no`, but don't list it. The guard hides an empty replica so."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.sentinel.deployments import AT, A, B, C, but, formed, server, silent, wanted

from shardwright.modes.sentinel.living_members import living_state
from shardwright.modes.sentinel.plan import plan
from shardwright.modes.sentinel.state import Known, incomplete
from shardwright.modes.sentinel.verify import verify

HIDDEN = {**dict(wanted().settings), "replica-announced": "no"}
HELD = {**HIDDEN, "repl-diskless-sync-delay": "2147483647", "replica-priority": "0"}
OFFERED = {**HIDDEN, "replica-announced": "yes"}


def known(listed, hidden, **changed):
    """All Sentinels list these replicas, and count `hidden` more."""
    state = formed()
    replicas = {AT[seat]: Known() for seat in listed}
    sentinels = {
        seat: replace(view, watch=replace(view.watch, replicas=replicas, hidden=hidden))
        for seat, view in state.sentinels.items()
    }
    return but(state, sentinels=sentinels, **changed)


def phases(state):
    return [phase.name for phase in plan(wanted(), state).phases]


def codes(state):
    return {finding.code for finding in verify(wanted(), state).findings}


@pytest.mark.parametrize(
    ("settings", "hidden", "is_known"),
    [
        pytest.param(HELD, 1, True, id="held"),
        pytest.param(HELD, 0, False, id="not found yet"),
        pytest.param(OFFERED, 1, False, id="released, and not offered yet"),
    ],
)
def test_a_run_waits_for_the_list_only_after_the_release(settings, hidden, is_known):
    state = known([B], hidden, servers={C: server(C, A, settings=settings)})
    assert (incomplete(wanted(), state) == "") is is_known
    assert ("sentinel-counts" not in codes(state)) is is_known


def test_an_empty_replica_is_offered_after_its_copy():
    state = known([B], 1, servers={C: server(C, A, settings=HELD, keys=0, primary_link_up=False)})
    copy, release = plan(wanted(), state).phases
    assert "replica-announced" not in str(copy.steps)
    assert release.steps[0].pair == ("replica-announced", "yes")


def test_a_replica_that_is_hidden_without_a_hold_is_reported_and_repaired():
    state = known([B], 1, servers={C: server(C, A, settings=HIDDEN)})
    assert "setting-temporary" in codes(state)
    assert [(step.node, *step.pair) for step in plan(wanted(), state).steps] == [(C, "replica-announced", "yes")]


def test_sentinels_forget_a_replica_that_left_before_its_first_copy():
    assert phases(known([B, C], 1)) == ["forget lost servers"] * 3


def test_somebody_elses_hidden_replica_is_left_alone():
    links = frozenset({AT[B], AT[C], ("127.0.0.1", 7009)})
    state = known([B, C], 1, servers={A: server(A, links=links)})
    assert phases(state) == []
    assert verify(wanted(), state).healthy


def test_a_hidden_replica_that_is_down_is_not_forgotten():
    state = known([B], 1)
    state = replace(state, servers={seat: view for seat, view in state.servers.items() if seat != C})
    assert "sentinel-counts" not in codes(but(state, silences=silent(C)))
    assert plan(wanted().without([C]), living_state(state)).empty
