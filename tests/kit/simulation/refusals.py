"""Helpers for tests of rejected plans: check the error, and check that nothing was changed."""

from __future__ import annotations

from collections.abc import Iterable

import pytest
from tests.kit.loopback.clusters import Lab, nodes_of
from tests.kit.waiting import wait_for

from shardwright.errors import PlanError, ShardwrightError


def refused(
    made: Lab, code: str, *words: str, pace: float = 1.0, kind: type[ShardwrightError] = PlanError
) -> ShardwrightError:
    """Check that converging fails with this code, a hint, and a message that contains these words.

    Returns the error.
    """
    with pytest.raises(kind) as raised:
        made.converge(pace=pace)
    error = raised.value
    assert error.code == code, error
    for word in words:
        assert word in error.message, (word, error.message)
    assert error.hint
    return error


def keep_slots(made: Lab, index: int, count: int = 20) -> dict[str, str]:
    """Make one server a cluster of its own, with keys."""
    one = made[index]
    one.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for(lambda: one.execute_command("CLUSTER INFO")["cluster_state"] == "ok", "it serves alone")
    pairs = {f"own{n}": str(n) for n in range(count)}
    for key, value in pairs.items():
        one.set(key, value)
    return pairs


def with_short_timeout(made: Lab) -> tuple[tuple[str, str], ...]:
    """The live settings with a node timeout of 1 s, so that a dead node is detected during a test."""
    return tuple((name, "1000" if name == "cluster-node-timeout" else value) for name, value in made.topology.live)


def snapshot(made: Lab, indices: Iterable[int]) -> list[tuple[object, ...]]:
    """The state of a cluster, to compare it later: nodes without times, epochs, and keys."""
    found: list[tuple[object, ...]] = []
    for n in indices:
        rows = nodes_of(made[n])
        view = sorted((i, r["address"], r["role"], r["primary"], len(r["slots"])) for i, r in rows.items())
        epoch = made[n].execute_command("CLUSTER INFO")["cluster_current_epoch"]
        found.append((view, epoch, sorted(made[n].scan_iter(count=1000))))
    return found
