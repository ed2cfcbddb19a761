"""`MaxUnavailable`: how many hosts or pods a rolling restart may take down together."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class MaxUnavailable:
    """A `number` of hosts or pods; or, unless it is 0, a `percent` of all."""

    number: int = 1
    percent: float = 0

    def __str__(self) -> str:
        return f"{self.percent:g}%" if self.percent else str(self.number)

    def of(self, total: int) -> int:
        """How many of `total` hosts or pods. A share is a limit, so it is rounded down, but never to none."""
        if not self.percent:
            return min(self.number, max(1, total))
        millionths = round(self.percent * 10_000)  # whole numbers have no rounding errors
        return max(1, total * millionths // 1_000_000)
