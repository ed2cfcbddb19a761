"""`importing_when_idle`: loads modules that a later stage needs while this one waits for the hosts.

Imports take most of the CPU time of a run that changes nothing. They start only when the process is idle, because
inside pyinfra nothing else runs during an import, and the hosts must get their scripts first.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from importlib import import_module

PAUSE_SECONDS = 0.01
IDLE_CPU_SECONDS = 0.002
"""The process is idle if it uses less CPU time than this during a pause."""


@contextmanager
def importing_when_idle(modules: Sequence[str]) -> Iterator[None]:
    """Import `modules` in the background, as far as the body leaves time for it."""
    ended = threading.Event()

    def load() -> None:
        for module in modules:
            if not _becomes_idle(ended):
                return
            with suppress(Exception):  # the stage that needs the module fails with the same error
                import_module(module)

    thread = threading.Thread(target=load, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def _becomes_idle(ended: threading.Event) -> bool:
    """Wait until the process is idle. False if `ended` is set first."""
    while True:
        before = time.process_time()
        if ended.wait(PAUSE_SECONDS):
            return False
        if time.process_time() - before < IDLE_CPU_SECONDS:
            return True
