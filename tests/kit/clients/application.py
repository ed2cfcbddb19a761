"""A client library in a process that stays connected, as an application does. It makes a call only when it is told to."""

import os
import select
import subprocess
from contextlib import contextmanager

from tests.kit.clients import LIBRARIES, program

LASTING_LIBRARIES = tuple(library for library in LIBRARIES if library != "redis-client")
"""Those whose programs have the verb ``serve``."""
CALL_LIMIT = 90
"""Seconds for one call. Lettuce gives up after 60."""


class Application:
    def __init__(self, library, process, pipe):
        self.library, self._process, self._pipe = library, process, pipe

    def failures(self, keys):
        """Write and read each key. Returns what the library has said where that failed."""
        failures = []
        for key in keys:
            os.write(self._pipe, f"{{{key}}}:{self.library}\n".encode())
            assert select.select([self._process.stdout], [], [], CALL_LIMIT)[0], f"{self.library} hangs"
            reply = self._process.stdout.readline().strip()
            assert reply, f"{self.library} has ended"
            if reply != self.library:
                failures.append(reply)
        return failures


@contextmanager
def application(library, connection):
    """`connection` is the output of ``shardwright connect --json --password``."""
    words = program(library)
    reading, writing = os.pipe()
    words += ["serve", f"/dev/fd/{reading}"]
    with subprocess.Popen(
        words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, pass_fds=[reading]
    ) as process:
        os.close(reading)
        try:
            process.stdin.write(connection)
            process.stdin.close()
            yield Application(library, process, writing)
        finally:
            process.kill()
            os.close(writing)
