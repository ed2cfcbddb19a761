"""`Work`: how far a load, a save or a copy has come. `WorkMeter` tells from several looks whether it advances. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from shardwright.model.wording import count, roughly, size

ATTEMPTS = 3
"""How often the same work may begin. Work that begins again and again does not advance."""
STANDSTILL = 60.0
"""Seconds without progress after which that is shown instead of the time left."""


@dataclass(frozen=True, slots=True)
class Work:
    """Work whose time grows with the data.

    Attributes:
        title: who does what: ``cache-1:6379 loads its data``. It is the same at each look.
        done: bytes or keys so far.
        total: bytes or keys in all; 0 if unknown.
        in_keys: whether it counts keys. A server reports only each 1,024th, so huge keys can look like a standstill.
    """

    title: str
    done: int
    total: int = 0
    in_keys: bool = False

    @property
    def amount(self) -> str:
        """How much is done, in words."""
        if self.in_keys:
            return f"{self.done:,} of {self.total:,} keys" if self.total else count(self.done, "key")
        return f"{size(self.done)} of {size(self.total)}" if self.total >= self.done else size(self.done)


@dataclass(slots=True)
class _Attempt:
    """One attempt at some work, as it was first seen and when it last advanced, with the times of both looks."""

    first: Work
    first_seen: float
    latest: Work
    advanced: float
    number: int = 1

    @property
    def seconds_left(self) -> float:
        """At the speed since the first look; 0 if that is unknown."""
        gain = self.latest.done - self.first.done
        rest = self.latest.total - self.latest.done
        if gain <= 0 or rest <= 0:
            return 0.0
        return rest * (self.advanced - self.first_seen) / gain


class WorkMeter:
    """Follows all work that one wait depends on."""

    def __init__(self) -> None:
        self._attempts: dict[str, _Attempt] = {}
        self._current: list[_Attempt] = []

    @property
    def current(self) -> list[Work]:
        """The work of the last look, unless it has begun too often."""
        return [attempt.latest for attempt in self._current]

    def see(self, works: Iterable[Work], now: float) -> bool:
        """Take the result of a look. Returns whether anything has advanced since the last one."""
        self._current, has_advanced = [], False
        for work in works:
            attempt = self._attempts.get(work.title)
            is_news = attempt is None or work.done != attempt.latest.done
            if attempt is None:
                attempt = _Attempt(work, now, work, now)
            elif work.done < attempt.latest.done:
                attempt = _Attempt(work, now, work, now, attempt.number + 1)
            elif is_news:
                attempt.latest, attempt.advanced = work, now
            self._attempts[work.title] = attempt
            if attempt.number <= ATTEMPTS:
                self._current.append(attempt)
                has_advanced = has_advanced or is_news
        return has_advanced

    def describe(self, now: float) -> str:
        """The work that will end last, with its time left or its standstill; empty if there is none."""
        if not self._current:
            return ""
        attempt = max(self._current, key=lambda attempt: attempt.seconds_left)
        standstill = now - max(attempt.advanced for attempt in self._current)
        outlook = ""
        if standstill >= STANDSTILL:
            outlook = f", no progress for {roughly(standstill)}"
        elif attempt.seconds_left:
            outlook = f", about {roughly(attempt.seconds_left)} left"
        return f"{attempt.latest.title} ({attempt.latest.amount}{outlook})"
