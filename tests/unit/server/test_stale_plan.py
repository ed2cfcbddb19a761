"""A saved plan is a consent for one cluster, one state and the steps that it lists."""

from __future__ import annotations

from dataclasses import replace

import pytest

from shardwright.errors import PlanError
from shardwright.members.replication.stale_plan import refuse_foreign_plan, refuse_stale_plan, refuse_unreviewed
from shardwright.model.plan import Phase, Plan, Reset, Until
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat

NODE = {
    "id": "a" * 40,
    "runs": "valkey 9",
    "role": "replica",
    "primary": "b" * 40,
    "slots": "",
    "settings": {"hz": "10"},
}
RESET = Reset(Seat("h1:6379", "h1"), 0)
PHASE = Phase("reset", (RESET,), Until.EMPTY, 30.0)
SAVED = SavedPlan("cache", "cluster.yml", "spec", "1.0", "today", "then", {"nodes": {"h1": NODE}}, (str(RESET),))
SAME = {"cluster": "cache", "spec_sha256": "spec", "tool_version": "1.0"}


@pytest.mark.parametrize(
    ("other", "code", "words"),
    [
        ({"cluster": "queue"}, "plan-of-another-cluster", "for the cluster cache, and cluster.yml describes queue"),
        ({"spec_sha256": "edited"}, "stale-plan", "- cluster.yml has changed: sha256 spec then, edited now"),
        ({"tool_version": "1.1"}, "stale-plan", "- made by shardwright 1.0, this is 1.1"),
    ],
)
def test_a_plan_for_something_else_is_refused(other, code, words):
    refuse_foreign_plan(SAVED, **SAME)
    with pytest.raises(PlanError) as caught:
        refuse_foreign_plan(SAVED, **SAME | other)
    assert caught.value.code == code
    assert caught.value.message.endswith(words)
    assert caught.value.hint


def test_a_step_that_nobody_has_read_is_refused():
    refuse_unreviewed([PHASE], SAVED.steps)
    more = replace(RESET, node=Seat("h2:6379", "h2"))
    with pytest.raises(PlanError) as caught:
        refuse_unreviewed([replace(PHASE, steps=(RESET, more))], SAVED.steps)
    assert caught.value.code == "stale-plan"
    assert caught.value.message.splitlines()[1:] == [f"- {more}"]


def node_with(**fields) -> dict:
    return {"nodes": {"h1": NODE | fields}}


@pytest.mark.parametrize(
    ("now", "difference"),
    [
        (node_with(id="c" * 40), "h1 is another node: aaaaaaaa then, cccccccc now"),
        (node_with(runs="redis 8"), "h1 ran valkey 9 and runs redis 8"),
        (node_with(role="primary", primary=None), "h1 was a replica and is a primary"),
        (node_with(primary="c" * 40), "h1 replicates cccccccc and replicated bbbbbbbb"),
        (node_with(follows="h2"), "h1 followed no primary and follows h2"),
        (node_with(slots="0-9"), "h1 owned no slots and owns 0-9"),
        (node_with(holds_keys=True), "h1 holds keys now and held none"),
        (node_with(knows=["c"]), "h1 knows other nodes, or at other addresses"),
        (node_with(misplaced=["c"]), "h1 knows other nodes, or at other addresses"),
        (node_with(stray=[5]), "h1 holds keys of other slots without an owner"),
        (node_with(settings={"save": ""}), "h1 runs with other settings: hz, save"),
        ({}, "h1 answered then, and does not answer now"),
        ({"nodes": {"h1": NODE, "h2": NODE}}, "h2 answers now, and did not answer then"),
        (node_with() | {"open_slots": {"5": "h1"}}, "slot 5 is open now"),
        (
            node_with() | {"strangers": {"c" * 40: 1}},
            "the node cccccccc, which cluster.yml does not name, is there now",
        ),
        (node_with() | {"wanted": {"shards": 4}}, "other shards are wanted"),
    ],
)
def test_a_changed_state_is_refused_with_what_has_changed(now, difference):
    with pytest.raises(PlanError) as caught:
        refuse_stale_plan(SAVED, now, Plan((PHASE,), (), "now"))
    assert caught.value.code == "stale-plan"
    assert caught.value.message.splitlines()[1:] == [f"- {difference}"]
