"""Runs of `shardwright logs --follow`, and what they leave behind."""

from __future__ import annotations

import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from tests.kit.waiting import wait_for


class Followed:
    """What a run has printed so far: `lines` from stdout, `errors` from stderr."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.lines: list[str] = []
        self.errors: list[str] = []
        for stream, kept in ((process.stdout, self.lines), (process.stderr, self.errors)):
            threading.Thread(target=kept.extend, args=(stream or (),), daemon=True).start()

    def count(self, *words: str) -> int:
        """How many lines have all these words."""
        return sum(all(word in line for word in words) for line in [*self.lines])

    def wait(self, *words: str, times: int = 1) -> None:
        """Wait for lines that have all these words."""
        try:
            wait_for(lambda: self.count(*words) >= times, f"a line with {words}")
        except AssertionError as error:
            raise AssertionError(f"{error}\n{''.join(self.lines[-40:] + self.errors)}") from None


@contextmanager
def following(process: subprocess.Popen[str]) -> Iterator[Followed]:
    """Collect the output of a run, and end it with Ctrl-C."""
    try:
        followed = Followed(process)
        yield followed
        process.send_signal(signal.SIGINT)
        assert process.wait(60) == 130, followed.errors
        assert "Traceback" not in "".join(followed.lines + followed.errors)
    finally:
        process.kill()
        process.wait()
