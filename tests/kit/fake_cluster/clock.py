"""`VirtualClock`: time that passes only while someone sleeps. Events that are due then happen in order.

It knows nothing about servers. Events at the same moment happen in the order in which they were scheduled, so a run
depends only on its seed.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from functools import partial

Action = Callable[[], None]


class VirtualClock:
    """A `ports.Clock` whose `sleep` runs all events that become due."""

    def __init__(self) -> None:
        self._now = 0.0
        self._due: list[tuple[float, int, Action]] = []
        self._order = 0

    def now(self) -> float:
        """Virtual seconds since the start."""
        return self._now

    def sleep(self, seconds: float) -> None:
        """Let `seconds` of virtual time pass."""
        self.run_until(self._now + seconds)

    def after(self, seconds: float, action: Action) -> None:
        """Schedule `action` after this many seconds."""
        self._order += 1
        heapq.heappush(self._due, (self._now + seconds, self._order, action))

    def every(self, seconds: float, action: Callable[[], bool | None]) -> None:
        """Schedule `action` repeatedly, with this many seconds in between, until it returns False."""
        self.after(seconds, partial(self._repeat, seconds, action))

    def _repeat(self, seconds: float, action: Callable[[], bool | None]) -> None:
        if action() is not False:
            self.every(seconds, action)

    def run_until(self, moment: float, done: Callable[[], bool] | None = None) -> bool:
        """Let time pass until `moment`, or until `done` is true. Returns whether it is; False without `done`."""
        due = self._due
        while True:
            if done is not None and done():
                return True
            if not due or due[0][0] > moment:
                break
            self._now, _, action = heapq.heappop(due)
            action()
        self._now = max(self._now, moment)
        return False if done is None else done()
