"""A saved plan knows which servers it restarts."""

from __future__ import annotations

from shardwright.model.plan import Reset, Restart
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat


def test_each_kind_of_restart_is_found() -> None:
    a, b, c = (Seat(f"{host}:6379", host) for host in "abc")
    steps = (Restart(a, "version: 9"), Restart(b, "version: 9", after_rewrite=True), Reset(c, 0))
    assert SavedPlan("", "", "", "", "", "", {}, tuple(map(str, steps))).restarts == {"a:6379", "b:6379"}
