"""Runs the command line or pyinfra, lists its effects in a file, and ends it at one of them.

    python -m tests.faults.ends.ending ENDING NUMBER PATTERN hosts|pods shardwright|pyinfra ARGUMENTS...

Only effects that match the pattern count. The first has the number 1, so 0 lets the run finish.
"""

from __future__ import annotations

import sys

if __name__ == "__main__" and sys.argv[5] == "pyinfra":
    __import__("gevent.monkey").monkey.patch_all()  # as pyinfra does, before all other imports

import os
import re
import runpy
import signal
import threading
import time
from pathlib import Path

from tests.kit.failures import effects

SIGNALS = {"kill": signal.SIGKILL, "kill-during": signal.SIGKILL, "interrupt": signal.SIGINT, "freeze": signal.SIGSTOP}
ENDINGS = (*SIGNALS, "error", "silence")
EFFECTS, LAST_EFFECT = "effects.txt", "last-effect.txt"
DURING = 0.3
"""Seconds from the start of an effect until `kill-during` strikes, unless the effect ends sooner."""


class Ending:
    def __init__(self, kind, number, pattern):
        self.kind, self.number, self.pattern = kind, number, pattern
        self.count, self.silent_peer = 0, None
        self.previous = self.last = ""
        self.turn = threading.Lock()

    def handle(self, request):
        if request.peer == self.silent_peer:
            return request.time_out()
        if not request.effect:
            return request.send()
        # Effects of other threads wait for the last one. Otherwise a run could never end between two servers.
        with self.turn:
            is_last = self._count(f"{request.peer} {request.effect}")
            if is_last and self.kind in SIGNALS:
                return self._send_and_signal(request)
        if not is_last:
            return request.send()
        if self.kind == "error":
            self._announce()
            return request.refuse()
        request.send()
        self.silent_peer = request.peer
        self._announce()
        return request.time_out()

    def _count(self, name):
        """Whether the run ends at this effect."""
        # How often a pause is renewed depends on time.
        is_renewal = name == self.previous and name.endswith("CLIENT PAUSE")
        self.previous = name
        if is_renewal or not re.search(self.pattern, name):
            return False
        self.count += 1
        with Path(EFFECTS).open("a") as file:
            print(name, file=file)
        if self.count == self.number:
            self.last = name
        return self.count == self.number

    def _send_and_signal(self, request):
        if self.kind == "kill-during":
            threading.Timer(DURING, self._signal).start()
        try:
            return request.send()
        finally:
            self._signal()

    def _signal(self):
        self._announce()
        os.killpg(os.getpid(), SIGNALS[self.kind])  # the group, as a terminal or a CI runner does
        time.sleep(0.05)  # lets the main thread take the signal

    def _announce(self):
        Path(LAST_EFFECT).write_text(self.last)


def main():
    _, kind, number, pattern, platform, *sys.argv = sys.argv
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell ignores it for its background jobs
    handle = Ending(kind, int(number), pattern).handle
    effects.watch_servers(handle)
    if platform == "pods":
        effects.watch_api(handle)
    else:
        effects.watch_hosts(handle)
    if "backup" in sys.argv:
        effects.watch_backups(handle)
    if sys.argv[0] == "pyinfra":
        runpy.run_module("pyinfra", run_name="__main__")
    else:
        runpy.run_module("shardwright.frontends.cli", run_name="__main__")


if __name__ == "__main__":
    main()
