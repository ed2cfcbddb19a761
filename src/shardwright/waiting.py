"""`Wait`: the one way to wait for servers, hosts and pods: a condition, a limit, and what to say when it passes.

A wait looks at once, and once more when its limit has passed. So a slow look never ends it without a fresh answer.

Loads, saves and copies take as long as their data needs. A wait that depends on them gets their `work`. Its limit then
counts from their last progress, and it tells how far they are.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

from shardwright.model.progress import Moment, Progress, ProgressEvent, no_progress
from shardwright.model.work import Work, WorkMeter
from shardwright.ports import Clock

GROWTH = 20
"""A pause that may grow is the time waited so far, divided by this."""
WORK_PAUSE = 10.0
"""Seconds between two looks at the work. Most waits end before the first."""
STALL_LIMIT = 300.0
"""Seconds for which unfinished work may stand still."""


@dataclass(slots=True)
class Wait:
    """One wait. Its time counts from the moment when it is made.

    Attributes:
        clock: tells the time, and sleeps.
        limit: seconds after which the wait gives up.
        pause: seconds between two looks. A loop may change it, and `limit`, between looks.
        longest_pause: if it is above `pause`, pauses grow up to this as the wait goes on.
        progress: is told what the wait still misses.
        phase: the name under which it is told.
        work: returns the loads, saves and copies that the condition depends on.
        ends_at_stall: whether bytes that stand still for `STALL_LIMIT` end the wait even before its own limit.
        routine: whether users need to hear of the wait only if it takes unusually long.
    """

    clock: Clock
    limit: float
    pause: float = 0.2
    longest_pause: float = 0.0
    progress: Progress = no_progress
    phase: str = ""
    work: Callable[[], Iterable[Work]] | None = None
    ends_at_stall: bool = True
    routine: bool = True
    _made: float = field(init=False)
    _began: float = field(init=False)
    _advanced: float = field(init=False)
    _measured: float = field(init=False)
    _meter: WorkMeter = field(init=False, default_factory=WorkMeter)

    def __post_init__(self) -> None:
        """Start the time."""
        self._made = self._began = self._advanced = self._measured = self.clock.now()

    @property
    def waited(self) -> float:
        """Seconds since the wait began."""
        return self.clock.now() - self._began

    @property
    def has_work(self) -> bool:
        """Whether the last look at `work` has found any."""
        return bool(self._meter.current)

    def until[Lack](
        self,
        look: Callable[[], Lack | None],
        error: Callable[[Lack], Exception],
        describe: Callable[[Lack], str] = str,
    ) -> None:
        """Wait until `look` misses nothing.

        Args:
            look: returns what is still missing, such as a text or a list of servers; empty or None if nothing is.
            error: makes the error to raise from what is missing when the limit has passed.
            describe: puts what is missing into words for the progress.
        """
        if lack := self.still_missing(look, describe):
            raise error(lack)

    def still_missing[Lack](
        self, look: Callable[[], Lack | None], describe: Callable[[Lack], str] = str
    ) -> Lack | None:
        """Like `until`, for a caller that goes on after the limit. Returns what is missing then, or None."""
        lack = None
        for _ in self:
            lack = look()
            if not lack:
                return None
            self.tell(describe(lack))
        return lack

    def __iter__(self) -> Iterator[float]:
        """Yield the seconds waited, before each look. This is for a loop with several ways out.

        The loop ends by itself only if the limit has passed.
        """
        while True:
            looked = self.clock.now()
            yield looked - self._began
            if self._is_over(looked) or self.clock.now() - self._measured >= WORK_PAUSE:
                self._measure()
            if self._is_over(looked):
                return
            self._sleep()

    def extend(self) -> None:
        """Count the limit from now on, because something has made progress."""
        self._began = self._advanced = self.clock.now()

    def tell(self, detail: str, done: int = 0, of: int = 0) -> None:
        """Report what is still missing, and how many of `of` are done."""
        waited = self.clock.now() - self._made if self.routine else None
        self.progress(ProgressEvent(Moment.WAITING, self.phase, self.with_work(detail), done, of, waited))

    def with_work(self, detail: str) -> str:
        """Add to `detail` how far the work is, if there is any."""
        return "; ".join(filter(None, (detail, self._meter.describe(self._measured))))

    def _measure(self) -> None:
        if self.work is None:
            return
        works = self.work()
        self._measured = self.clock.now()
        if self._meter.see(works, self._measured):
            self._advanced = self._measured

    def _is_over(self, now: float) -> bool:
        limit, works = self.limit, self._meter.current
        if self.ends_at_stall and any(not work.in_keys for work in works):
            limit = STALL_LIMIT
        elif any(work.done for work in works):
            limit = max(limit, STALL_LIMIT)
        return now - self._advanced >= limit

    def _sleep(self) -> None:
        grown = min(self.waited / GROWTH, self.longest_pause)
        self.clock.sleep(0.0 if self._is_over(self.clock.now()) else max(self.pause, grown))
