"""Decides how many bytes one batch of MIGRATEs carries, so that clients never wait long.

While a batch runs, its source and target serve no other client. So one batch should take `AIM` seconds. The source's
clock measures this, so the network distance to this machine does not matter. Waiting clients are served between two
batches: the next one is sent only after the reply to the last one, or follows a break in a *series* (see `distance`).
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf

from shardwright.model.wire import Command, Reply

ASK_TIME: Command = ("TIME",)
"""Sent before and after the MIGRATEs of a batch."""
AIM = 0.0015
"""Seconds that a batch should take. A shorter time means more round trips, and a move takes much longer."""
FIRST = 16 * 1024
"""Bytes of the first batch: small enough for a slow server."""
LEAST = 4 * 1024
"""Minimum bytes of a batch, because each one costs a round trip or a break."""
MOST = 512 * 1024
"""Maximum bytes of a batch, however fast the servers are. A larger key is sent alone."""
SERIES = 1.0
"""Seconds that a series should take at most. Meanwhile, the move can't react to a slower server or a stalled replica."""
GROWTH = 8
"""The first series has so many batches, and each later one at most so many times as many as the last."""


class BatchSize:
    """Adjusts `bytes`, the size of the next batch, and the `count` of a series. Neither carries more than `most` bytes."""

    def __init__(self, most: float = inf) -> None:
        self._most, self._most_in_series = min(MOST, most), most
        self.bytes = min(FIRST, self._most)
        self.count = GROWTH

    @property
    def series_bytes(self) -> float:
        """The size of the next series."""
        return min(self._most_in_series, self.count * self.bytes)

    def learn(self, carried: float, began: Reply, ended: Reply) -> None:
        """Adjust the size from the bytes that a batch carried, and the source's TIME before and after it.

        After a slow batch, the size shrinks at once. After a fast one, it doubles at most. If the clock stood still
        or was set back, the size stays.
        """
        self._adjust(carried, _seconds(ended) - _seconds(began))

    def learn_series(self, carried: Sequence[float], began: Sequence[Reply], ended: Sequence[Reply]) -> None:
        """Like `learn`, for all batches of a series. One of typical speed decides, because the size lasts for the next."""
        batches = []
        for size, start, end in zip(carried, began, ended, strict=True):
            seconds = _seconds(end) - _seconds(start)
            batches.append((seconds / size, size, seconds))
        _, size, seconds = sorted(batches)[len(batches) // 2]
        self._adjust(size, seconds)
        whole = _seconds(ended[-1]) - _seconds(began[0])
        if whole > 0:
            fitting = int(SERIES / max(AIM, whole / len(batches)))
            self.count = max(1, min(fitting, GROWTH * self.count))

    def _adjust(self, carried: float, seconds: float) -> None:
        if seconds <= 0:
            return
        fitting = carried * AIM / seconds
        if seconds > AIM:
            self.bytes = max(min(LEAST, self._most), min(self.bytes, fitting))
        else:
            self.bytes = min(self._most, max(self.bytes, min(fitting, 2 * self.bytes)))


def _seconds(reply: Reply) -> float:
    """The time in a reply to TIME, which has seconds and microseconds."""
    whole, part = reply if isinstance(reply, list) and len(reply) == 2 else (b"0", b"0")
    return int(whole) + int(part) / 1e6 if isinstance(whole, bytes) and isinstance(part, bytes) else 0.0
