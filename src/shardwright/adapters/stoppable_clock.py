"""`StoppableClock`: real time for threads that work side by side, and must end together."""

from __future__ import annotations

import threading

from shardwright.adapters.clock import RealClock


class Stopped(Exception):
    """The work of this thread is no longer wanted."""


class StoppableClock(RealClock):
    """After `stop`, each sleep raises `Stopped`, also one that has begun. So every wait and every pacing ends.

    Work without waits sleeps for 0 seconds now and then. Inside pyinfra, that also lets the other greenlets run.
    """

    def __init__(self) -> None:
        self._stopped = threading.Event()

    def stop(self) -> None:
        """End all sleeps, now and from now on."""
        self._stopped.set()

    def sleep(self, seconds: float) -> None:
        """See `ports.Clock.sleep`."""
        super().sleep(0)  # inside pyinfra, a wait for 0 seconds would let nobody else run
        if self._stopped.wait(seconds):
            raise Stopped
