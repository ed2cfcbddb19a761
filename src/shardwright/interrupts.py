"""`postponed` holds back the signals that end a run, while it does something that must not stop halfway.

A `finally` can't do that: under pyinfra, a signal ends the process without an exception. Elsewhere, the exception may
come while other threads still use the connections.
"""

from __future__ import annotations

import _thread
import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
ECHO_SECONDS = 1.0
"""Signals within this time count as one: `timeout`, and a terminal that closes, send theirs twice."""


class Interrupt:
    """The signal that a `postponed` block holds back."""

    def __init__(self, seconds: float) -> None:
        """Hold it back for at most `seconds`."""
        self._seconds = seconds
        self._handlers: dict[int, Any] = {}
        self._number = 0
        self._arrival = 0.0
        self._released = threading.Event()

    @property
    def arrived(self) -> bool:
        """Whether a signal has come. The block should then start nothing new."""
        return bool(self._number)

    def _hold(self) -> None:
        for number in _SIGNALS:
            handler = signal.getsignal(number)
            if handler in (signal.SIG_IGN, None):  # as under nohup; or Python could not put it back
                continue
            try:
                signal.signal(number, self._on_signal)
            except ValueError:  # only the main thread gets signals
                return
            self._handlers[number] = handler

    def _on_signal(self, number: int, _: object) -> None:
        if not self.arrived:
            self._number, self._arrival = number, time.monotonic()
            # `Thread.start` waits, which gevent does not allow in a signal handler.
            _thread.start_new_thread(self._repeat_at_limit, ())
        elif time.monotonic() - self._arrival >= ECHO_SECONDS:
            self._release()

    def _repeat_at_limit(self) -> None:
        seconds = self._seconds
        while not self._released.wait(seconds):
            os.kill(os.getpid(), self._number)
            seconds = ECHO_SECONDS

    def _release(self) -> None:
        if self._released.is_set():
            return
        self._released.set()
        for number, handler in self._handlers.items():
            signal.signal(number, handler)
        if self.arrived:
            signal.raise_signal(self._number)


@contextmanager
def postponed(seconds: float) -> Iterator[Interrupt]:
    """Deliver SIGINT, SIGTERM and SIGHUP only when the block ends, after `seconds`, or with a second signal.

    Under pyinfra, the code after the block still runs for a moment. Outside the main thread, nothing is held back.
    """
    interrupt = Interrupt(seconds)
    try:
        interrupt._hold()
        yield interrupt
    finally:
        interrupt._release()
