"""The rule for a rolling restart that nobody has asked for."""

import pytest

from shardwright.members.settings.optional_roll import RunFacts, obstacle, put_off
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.report import Severity

GAINS = ["Valkey 9.1.5", "the watcher"]
OUTAGE = Hazard(HazardKind.RESTARTS_WITHOUT_REPLICA, "a:6379", "a:6379 has no replica", way_out="--data restart=no")


def test_a_whole_deploy_with_nothing_else_to_do_rolls():
    assert obstacle(RunFacts()) == ""
    assert put_off("cache", GAINS, RunFacts(), way_out="name it") is None


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        (RunFacts(restores=True), "is a restore"),
        (RunFacts(is_partial=True), "not a whole deploy"),
        (RunFacts(has_plan_file=True), "a saved plan"),
        (RunFacts(may_restart=False), "may not restart"),
        (RunFacts(is_healthy=False), "not all members are healthy"),
        (RunFacts(changes_more=True), "other changes"),
        (RunFacts(is_awaited=True), "first proves the cluster"),
    ],
)
def test_other_runs_leave_it_to_the_next_deploy(facts, why):
    finding = put_off("cache", GAINS, facts, way_out="name it")
    assert finding.severity is Severity.WARNING
    assert "for Valkey 9.1.5 and for the watcher is put off" in finding.message
    assert why in finding.message
    assert "the next whole deploy" in finding.hint


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        (RunFacts(hazards=[OUTAGE], changes_more=True), "a:6379 has no replica [restarts-without-replica]"),
        (RunFacts(failure="the mirror lacks it", changes_more=True), "the mirror lacks it"),
    ],
)
def test_a_lasting_obstacle_does_not_promise_the_next_deploy(facts, why):
    finding = put_off("cache", GAINS, facts, way_out="name it")
    assert finding.message.endswith(why)
    assert finding.hint == "name it"


def test_nothing_is_said_if_a_roll_would_gain_nothing():
    assert put_off("cache", [], RunFacts(restores=True), way_out="name it") is None
