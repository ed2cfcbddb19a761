"""Deep comparisons run side by side, one for each primary, and all end with the first error."""

import threading

import pytest
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.members.replication.control.compare_keys import ComparisonError, KeyComparison
from shardwright.members.replication.control.compare_replicas import compare_shards
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat


def comparisons(*primaries):
    seats = ((Seat(primary, "here"), Seat(f"replica-{n}", "here")) for n, primary in enumerate(primaries))
    return [KeyComparison(primary, replica, None, RealClock(), 30) for primary, replica in seats]


def test_shards_run_at_the_same_time_and_their_replicas_in_turn():
    both_shards, busy, events = threading.Barrier(2, timeout=60), set(), []

    def run(comparison):
        assert comparison.primary not in busy
        busy.add(comparison.primary)
        both_shards.wait()
        comparison.read = comparison.total = 7
        busy.remove(comparison.primary)

    compare_shards(comparisons("a", "a", "b", "b"), run, PhaseProgress(events.append, "compare"))
    assert (events[-1].done, events[-1].of) == (28, 28)


@pytest.mark.parametrize("where", ["shard", "caller"])
def test_after_an_exception_no_comparison_sends_another_command(where):
    first, second = comparisons("a", "b")
    started, errors = threading.Event(), []

    def interrupt(_=None):
        assert started.wait(60)
        raise KeyboardInterrupt

    def run(comparison):
        if comparison is first:
            return interrupt() if where == "shard" else None
        started.set()
        wait_for(lambda: comparison.is_cancelled, "it is cancelled")
        with pytest.raises(ComparisonError) as caught:
            next(comparison.differences())
        return errors.append(str(caught.value))

    with pytest.raises(KeyboardInterrupt):
        compare_shards(
            [first, second], run, PhaseProgress(interrupt if where == "caller" else lambda _: None, "compare")
        )
    wait_for(lambda: errors == ["the run has ended"], "the other comparison has ended")
