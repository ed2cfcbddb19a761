"""Waits for something to happen on real servers, hosts or pods."""

from __future__ import annotations

import time
from collections.abc import Callable

PAUSE = 0.02
"""Seconds between two checks."""
LONGEST_PAUSE = 2.0


def wait_for(condition: Callable[[], object], what: str = "the condition", limit: float = 60) -> None:
    """Wait until `condition` returns something true. After `limit` seconds, the test fails and names `what`."""
    __tracebackhide__ = True  # pytest then shows the caller's line
    began = checked = time.monotonic()
    while not condition():
        now = time.monotonic()
        if now - began > limit:
            raise AssertionError(f"not within {limit:g} s: {what}")
        # A check that starts a program, such as kubectl, would take the processor from what it waits for.
        rest = min(4 * (now - checked), (now - began) / 10, LONGEST_PAUSE)
        time.sleep(max(PAUSE, rest))
        checked = time.monotonic()


def await_replication(primary, replicas: int) -> None:
    """Wait until that many replicas have all that `primary` has now. WAIT covers only the writes of its connection."""
    offset = primary.info("replication")["master_repl_offset"]

    def have_confirmed() -> bool:
        info = primary.info("replication")
        links = [info.get(f"slave{number}", {}) for number in range(info["connected_slaves"])]
        return sum(link.get("state") == "online" and link["offset"] >= offset for link in links) >= replicas

    wait_for(have_confirmed, f"{replicas} replicas have confirmed the offset {offset}")


def await_files(*servers) -> None:
    """Wait until a kill would cost these servers none of the writes that they have now. A power cut still may.

    While an fsync runs, a server confirms writes and keeps them in memory. After a full copy, the append-only file of
    a replica counts only once it is rewritten.
    """
    unwritten = ("aof_buffer_length", "aof_rewrite_in_progress", "aof_rewrite_scheduled")

    def are_written() -> bool:
        infos = (server.info("persistence") for server in servers)
        return not any(info.get(name) for info in infos for name in unwritten)

    wait_for(are_written, "the append-only files have all writes")
