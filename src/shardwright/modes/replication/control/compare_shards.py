"""`side_by_side`: runs the deep comparisons of several shards at the same time.

The replicas of one primary take turns, so each server runs one script of ours at a time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait

from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.modes.replication.control.compare_keys import KeyComparison

AT_ONCE = 16
"""Shards at a time. More would only wait for this process."""
TELL_SECONDS = 2.0


def side_by_side(
    comparisons: Sequence[KeyComparison], run: Callable[[KeyComparison], None], progress: PhaseProgress
) -> None:
    """Call `run` for each comparison. After an exception, here or there, all end before their next exchange."""
    shards: dict[Seat, list[KeyComparison]] = {}
    for comparison in comparisons:
        shards.setdefault(comparison.primary, []).append(comparison)

    def run_in_turn(shard: Iterable[KeyComparison]) -> None:
        for comparison in shard:
            run(comparison)

    pool = ThreadPoolExecutor(AT_ONCE, thread_name_prefix="compare")
    try:
        running = {pool.submit(run_in_turn, shard) for shard in shards.values()}
        while running:  # each exchange has its own limit
            ended, running = wait(running, TELL_SECONDS, FIRST_EXCEPTION)
            for future in ended:
                future.result()
            total = sum(len(shard) * max(each.total for each in shard) for shard in shards.values())
            progress.tell("keys", min(total, sum(each.read for each in comparisons)), total)
    finally:
        for comparison in comparisons:
            comparison.is_cancelled = True
        pool.shutdown(wait=False, cancel_futures=True)
