"""`Quota`: something of this machine that threads share, such as cores or disk space."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from shardwright.ports import Clock


class Quota:
    """An amount of `total`. A thread that needs more than that gets it alone."""

    def __init__(self, total: float, clock: Clock) -> None:
        self._total, self._clock = total, clock
        self._used = 0
        self._changed = threading.Condition()

    @contextmanager
    def using(self, amount: int = 1) -> Iterator[None]:
        """Wait until `amount` is free, and hold it inside the block. The time limits are those of the other holders."""
        with self._changed:
            self._changed.wait_for(lambda: not self._used or self._used + amount <= self._total)
            self._used += amount
        try:
            self._clock.sleep(0)  # ends the thread if the run was stopped meanwhile
            yield
        finally:
            with self._changed:
                self._used -= amount
                self._changed.notify_all()
