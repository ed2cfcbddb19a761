"""Every kind of step can be printed, also when there are too many to list them."""

from __future__ import annotations

from dataclasses import fields
from typing import get_args

import pytest

from shardwright.model.plan import Phase, Plan, Step, Until
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.report.plan_text import FOLDED, plan_text

VALUES = {"Seat": Seat("other:6379", "other"), "SlotSet": SlotSet.of(1), "int": 1, "bool": False}


@pytest.mark.parametrize("kind", get_args(Step), ids=lambda kind: kind.__name__)
def test_a_plan_lists_or_counts_the_steps_of_each_kind(kind: type) -> None:
    rest = [VALUES.get(str(field.type), "") for field in fields(kind)[1:]]
    steps = tuple(kind(Seat(f"h{n}:6379", f"h{n}"), *rest) for n in range(FOLDED + 1))
    made = Plan((Phase("phase", steps, Until.WHOLE, 1.0),), (), "0" * 64)
    assert all(str(step) in plan_text(made, full=True) for step in steps)
    assert f"({FOLDED + 1} nodes)" in plan_text(made) or plan_text(made) == plan_text(made, full=True)
