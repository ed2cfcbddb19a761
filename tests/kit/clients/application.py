"""A client library in a process that stays connected, as an application does. It makes calls only when it is told to.

Each request is a line of JSON. It names a client, which connects at its first request, and has one workload. The program
makes one call for each key, in a thread or task of its own, and answers with the `values` or the first `error`.
"""

import json
import subprocess
import tempfile
import threading
from contextlib import suppress
from pathlib import Path

from tests.kit.clients import program

SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])"


class Program:
    """The process of a library. It puts its replies into the queue `replies`."""

    def __init__(self, library, replies, directory=None, launcher=()):
        self._log = tempfile.TemporaryFile()  # noqa: SIM115
        self._process = subprocess.Popen(
            [*launcher, *program(library), "serve"],
            cwd=directory,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._log,
            bufsize=0,
            pipesize=2**20,  # holds a request for each client, so that a stuck program blocks nobody
        )
        self._reader = threading.Thread(target=self._read, args=[replies], daemon=True)
        self._reader.start()

    def _read(self, replies):
        with open(self._process.stdout.fileno(), encoding="utf-8", closefd=False) as lines:
            for line in lines:
                if line.endswith("\n"):  # a kill may cut the last one
                    replies.put(json.loads(line))

    def send(self, name, given, workload, keys, values, production=False):
        # With a script of its own, no client profits from another one's SCRIPT LOAD.
        request = {"name": name, "given": given, "workload": workload, "script": f"{SCRIPT} -- {name}"}
        request |= {"keys": keys, "values": values, "production": production}
        try:
            self._process.stdin.write(f"{json.dumps(request)}\n".encode())
        except BrokenPipeError:
            self._process.wait()

    def delays(self):
        """For each thread, the seconds that it has waited for a processor so far."""
        delays = {}
        with suppress(OSError):  # the process has ended
            for thread in Path(f"/proc/{self._process.pid}/task").iterdir():
                with suppress(OSError):
                    delays[thread.name] = int((thread / "schedstat").read_text().split()[1]) / 1e9
        return delays

    def last_words(self):
        """Empty while the process runs."""
        if self._process.poll() is None:
            return ""
        self._log.seek(0)
        return f"the process has ended with {self._process.returncode}: {self._log.read()[-1500:].decode(errors='replace')}"

    def close(self):
        self._process.kill()
        self._process.wait()
        self._reader.join(10)
        for file in (self._process.stdin, self._process.stdout, self._log):
            file.close()
