"""Limits the bandwidth of a backup, a restore, or all slot moves of a run together.

For moves, sizes are bytes of memory at the source, because the size on the network is not known before a key is sent.
The limit holds on average: each burst goes at full speed, carries what the limit allows in a fraction of a second, and
is followed by a pause.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator

from shardwright.model.progress import Moment, Progress, ProgressEvent, spaced
from shardwright.model.wording import size as size_text
from shardwright.ports import Clock

BURST = 0.1
"""The data of one burst when moving key by key, in seconds at the limit."""


class BandwidthLimit:
    """Keeps the average rate at `bytes_per_second`. None means no limit. Threads may share one limit."""

    def __init__(self, clock: Clock, bytes_per_second: float | None = None) -> None:
        self._clock = clock
        self._rate = bytes_per_second
        self._paid = clock.now()
        self._lock = threading.Lock()

    @property
    def limited(self) -> bool:
        """Whether there is a limit."""
        return self._rate is not None

    def share(self, seconds: float, lanes: int) -> float:
        """Bytes that each of `lanes` may send in this many seconds; infinite without a limit."""
        return float("inf") if self._rate is None else self._rate * seconds / max(1, lanes)

    def begin(self) -> None:
        """Start a burst. Idle time before it does not count as credit."""
        with self._lock:
            self._paid = max(self._paid, self._clock.now())

    def spend(self, size: float) -> None:
        """Record that `size` bytes were sent, and sleep until the average rate is back at the limit."""
        if self._rate is None:
            return
        with self._lock:
            self._paid += size / self._rate
            rest = self._paid - self._clock.now()
        if rest > 0:
            self._clock.sleep(rest)  # pacing: nothing is awaited

    def paced(self, parts: Iterable[bytes], phase: str, progress: Progress) -> Iterator[bytes]:
        """Yield `parts` within the limit, and report the bytes sent so far as the progress of `phase`."""
        tell, sent = spaced(progress, self._clock.now), 0
        for part in parts:
            self.begin()
            yield part
            sent += len(part)
            tell(ProgressEvent(Moment.WAITING, phase, size_text(sent)))
            self.spend(len(part))
