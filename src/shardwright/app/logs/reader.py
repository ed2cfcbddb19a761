"""`LogReader`: reads many logs at once, and merges their lines by time. A log that fails does not stop the others."""

from __future__ import annotations

import heapq
import threading
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from queue import SimpleQueue

from shardwright.errors import ShardwrightError
from shardwright.model.log import LogLine, LogQuery
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.parallel import run_parallel
from shardwright.ports import Logs
from shardwright.server.log_lines import without_login, without_time

MERGE_SECONDS = 0.25
"""New lines that arrive within this time are sorted together."""
RETRY_SECONDS = 1.0
LOGINS = 32
"""How many logs are opened at the same time."""
_PASSING = ("host-unreachable", "connection-lost", "log-missing", "kubernetes-unreachable", "kubernetes-unavailable")
"""Failures that a restart causes. Others are not tried again: hosts ban addresses whose logins fail often."""
_QUIET_SECONDS = 10.0
"""How long a pod may be missing before that is worth a message: its log has just said that it stops."""


@dataclass(frozen=True, slots=True)
class Recent:
    """The lines that were asked for, whether there are older ones, and the errors of the logs that could not be read."""

    lines: list[LogLine]
    has_more: bool
    errors: list[ShardwrightError]


class LogReader:
    """Reads `logs`: first call `recent`, then maybe `follow`."""

    def __init__(self, logs: Sequence[Logs], query: LogQuery) -> None:
        self._logs, self._query = logs, query
        self._asked = query if query.lines is None else replace(query, lines=query.lines + 1)
        """One line more tells whether there are older ones, and where to follow from."""
        self._failures: dict[int, ShardwrightError] = {}
        self._over = threading.Event()

    def recent(self) -> Recent:
        """The last lines of all logs together."""
        most = self._query.lines

        def read(number: int) -> list[LogLine]:
            try:
                return self._logs[number].recent(self._asked)
            except ShardwrightError as error:
                self._failures[number] = error
                return []

        lines = self._merged(chain.from_iterable(run_parallel(read, range(len(self._logs)), limit=LOGINS)))
        first = 0 if most is None else max(len(lines) - most, 0)
        # Both logs of a host that is down fail with the same words.
        errors = [*{str(error): error for _, error in sorted(self._failures.items())}.values()]
        return Recent(self._cleaned(lines[first:]), first > 0, errors)

    def follow(self, warn: Callable[[str], object]) -> Generator[list[LogLine]]:
        """Yield new lines several times a second, or an empty list. Ends only if no log can be read any more.

        `warn` is called when a log breaks off, and when it is back.
        """
        results: SimpleQueue[list[LogLine] | Exception] = SimpleQueue()

        def read(number: int) -> None:
            try:
                for lines in self._new_lines(number, warn):
                    results.put(lines)
            except Exception as error:  # raised again in the caller's thread
                results.put(error)

        threads = _start(read, len(self._logs))
        try:
            while any(thread.is_alive() for thread in threads) or not results.empty():
                self._over.wait(MERGE_SECONDS)
                batches = [_lines_of(results.get()) for _ in range(results.qsize())]
                yield self._cleaned(self._merged(line for batch in batches for line in batch))
        finally:
            self._over.set()

    def _new_lines(self, number: int, warn: Callable[[str], object]) -> Iterator[list[LogLine]]:
        """The new lines of one log, through restarts of its host or pod."""
        log, failure = self._logs[number], self._failures.get(number)
        is_open, reported, worked = failure is None, failure is not None, time.monotonic()
        while failure is None or failure.code in _PASSING:
            try:
                for lines in log.follow() if is_open else [log.recent(self._asked)]:
                    if reported:
                        warn(f"reading again: {listed(log.sources)}")
                    is_open, reported, failure = True, False, None
                    yield lines
                    if self._over.is_set():
                        return
                worked = time.monotonic()
            except ShardwrightError as error:
                failure = error
                expected = error.code == "log-missing" and time.monotonic() - worked < _QUIET_SECONDS
                if self._over.is_set():
                    return
                if error.code not in _PASSING:
                    warn(f"ERROR {error}")
                elif not reported and not expected:
                    warn(f"warning: {error.message}; trying again")
                    reported = True
            if self._over.wait(RETRY_SECONDS):
                return

    def _merged(self, lines: Iterable[LogLine]) -> list[LogLine]:
        """Sorted by time, but each log's lines stay in their order, even if its clock was set back."""
        by_source: dict[tuple[Seat, bool], list[LogLine]] = {}
        for line in lines:
            if line.time >= self._query.since:
                by_source.setdefault((line.source, line.in_logfile), []).append(line)
        return list(heapq.merge(*(by_source[source] for source in sorted(by_source)), key=lambda line: line.time))

    def _cleaned(self, lines: Iterable[LogLine]) -> list[LogLine]:
        return [replace(line, text=without_login(without_time(line.text))) for line in lines]


def _start(work: Callable[[int], None], count: int) -> list[threading.Thread]:
    """Threads that don't delay the end of the process after Ctrl-C."""
    threads = [threading.Thread(target=work, args=(number,), name="logs", daemon=True) for number in range(count)]
    for thread in threads:
        thread.start()
    return threads


def _lines_of(result: list[LogLine] | Exception) -> list[LogLine]:
    if isinstance(result, Exception):
        raise result
    return result
