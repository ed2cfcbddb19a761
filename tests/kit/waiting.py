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
