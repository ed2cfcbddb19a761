"""Real job queues: for each, a worker and a program that sends it five numbered jobs a second.

Both read the output of ``shardwright connect --json --password`` and the name of a `queue` on stdin. They append the
number of each job to the file `sent` once the server has confirmed it, and to `done` when it has run.
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.kit.clients import program
from tests.kit.waiting import wait_for

LIMIT = 180.0
"""Seconds for a job to run. BullMQ needs up to a minute to find one whose delivery was interrupted."""


class JobQueue:
    """The two programs of one queue, and their files."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.processes: list[subprocess.Popen[bytes]] = []

    def numbers(self, name: str) -> set[str]:
        return set((self.directory / name).read_text().split())

    def require_running(self) -> None:
        """Neither program has ended, or got an error that only a former primary gives."""
        log = (self.directory / "log").read_text()
        assert [process.poll() for process in self.processes] == [None, None], f"{self.directory.name}: {log[-2000:]}"
        assert not re.findall(r".*(?:UNBLOCKED|NOREPLICAS|READONLY|read only replica).*", log), self.directory.name

    def await_jobs(self, primary) -> None:
        """Wait until a new job has run, and all that were sent before, unless Celery keeps them for a second delivery."""

        def numbers(name: str) -> set[str]:
            self.require_running()
            return self.numbers(name)

        earlier = numbers("sent")
        wanted = earlier - numbers("held")  # the test has stalled the worker in the middle of that fetch
        name = self.directory.name
        wait_for(lambda: numbers("done") - earlier, f"{name} runs a new job", limit=LIMIT)
        wait_for(
            lambda: wanted <= self._unacknowledged(primary) | numbers("done"), f"{name} has run all jobs", limit=LIMIT
        )

    def _unacknowledged(self, primary) -> set[str]:
        """A Celery worker drops the jobs that it has prefetched when it reconnects. They return after an hour."""
        numbers = set()
        for message, _, queue in map(json.loads, primary.hvals("unacked")):
            if queue == self.directory.name:
                numbers.add(message["headers"]["argsrepr"].strip("(,)"))
        return numbers


@contextmanager
def job_queue(library: str, connection: dict[str, object], directory: Path) -> Iterator[JobQueue]:
    """Run a queue that has the name of `directory`."""
    command, queue = program(library), JobQueue(directory)
    directory.mkdir()
    for name in ("sent", "done", "held"):
        (directory / name).touch()
    (directory / "input").write_text(json.dumps({**connection, "queue": directory.name}))
    try:
        for verb in ("work", "send"):
            with (directory / "input").open() as given, (directory / "log").open("a") as log:
                streams = {"stdin": given, "stdout": log, "stderr": log}
                queue.processes.append(subprocess.Popen([*command, verb], cwd=directory, process_group=0, **streams))
        yield queue
    finally:
        for process in queue.processes:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
