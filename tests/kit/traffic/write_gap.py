"""Measures the longest time without a write in a shard. A separate writer tries all members."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import redis
from tests.kit.loopback.crash_cluster import Cluster


def longest_gap(
    members: Sequence[Callable[[], redis.Redis]], key: str, change: Callable[[], Any], after: float
) -> float:
    """The longest time in seconds without an accepted write, from before `change` until `after` seconds later.

    Args:
        members: functions that make a client for each member. The member that accepted the last write is tried first.
        key: a key of the shard.
        change: what to do while the writer runs.
        after: how many seconds to continue after that.
    """
    stop, gaps, started = threading.Event(), [0.0], threading.Event()

    def write() -> None:
        clients = [make() for make in members]
        last = time.monotonic()
        while not stop.is_set():
            for client in clients[:]:
                try:
                    client.set(key, "x")
                except redis.RedisError:
                    client.connection_pool.disconnect()
                    continue
                clients.remove(client)
                clients.insert(0, client)
                now = time.monotonic()
                gaps.append(now - last)
                last = now
                started.set()
                break
            time.sleep(0.002)
        gaps.append(time.monotonic() - last)

    writer = threading.Thread(target=write)
    writer.start()
    assert started.wait(20)
    try:
        change()
        time.sleep(after)
    finally:
        stop.set()
        writer.join()
    return max(gaps)


def gap_of(made: Cluster, number: int, change: Callable[[], Any]) -> float:
    """The longest time without a write in the shard of member `number`. See `longest_gap`."""
    tag = number % 3
    members = [partial(made.client, n) for n in (tag, tag + 3)]
    return longest_gap(members, f"{{a{tag}}}:gap", change, 2)
