"""Estimates the sizes of keys, to decide how many fit into one pipeline.

Asking for the size of each key would take longer than moving it. So keys count with the average size of the source, and
only two keys of each slot are measured. If one of them is large, all listed keys of that slot are measured. This works
because keys with the same hash tag tend to be alike, and a pipeline rarely has a large key among small ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate, takewhile

from shardwright.model.wire import Command, Reply
from shardwright.server.load import ServerLoad

MEAN = 1000.0
"""Bytes of a key if the source does not report its average."""
LARGE = 64 * 1024
"""A slot with a key larger than this many bytes is measured key by key."""
TIMES = 8
"""A slot with a key larger than this many times the average is measured key by key, if that is more than `LARGE`."""
STRIDE = 125
"""At least one of so many listed keys is measured."""

Names = Mapping[int, Sequence[bytes]]
"""Keys by slot."""


class KeySizes:
    """Estimated sizes of keys, in bytes of memory."""

    def __init__(self) -> None:
        self.mean = MEAN
        self._exact: dict[bytes, int] = {}
        self._asked: list[tuple[int, bytes]] = []

    def learn_mean(self, load: ServerLoad) -> None:
        """Set the average size, if the source reports keys and their memory."""
        if load.keys and load.dataset:
            self.mean = max(1.0, load.dataset / load.keys)

    def sample(self, held: Names) -> list[Command]:
        """The commands that measure two keys of each slot, and more of a long list."""
        self._exact = {}
        return self._ask(
            [(slot, key) for slot, keys in held.items() for key in dict.fromkeys((*keys[::STRIDE], keys[-1]))]
        )

    def look_closely(self, held: Names) -> list[Command]:
        """The commands that measure all keys of slots with a large key; empty if there are none."""
        large = max(LARGE, TIMES * self.mean)
        slots = {slot for slot, key in self._asked if self._exact.get(key, 0) > large}
        return self._ask([(slot, key) for slot in slots for key in held.get(slot, ())])

    def learn(self, replies: Sequence[Reply]) -> None:
        """Store the measured sizes. A key without a size counts with the average."""
        for (_, key), size in zip(self._asked, replies, strict=False):
            if isinstance(size, int):
                self._exact[key] = size

    def of(self, key: bytes) -> float:
        """The size of this key, but at least the average."""
        return max(self.mean, self._exact.get(key, 0))

    def total(self, keys: Iterable[bytes]) -> float:
        """The size of these keys together."""
        return sum(map(self.of, keys))

    def count_fitting(self, keys: Iterable[bytes], room: float) -> int:
        """How many keys, counted from the first, fit into `room` bytes together."""
        return len(list(takewhile(lambda size: size <= room, accumulate(map(self.of, keys)))))

    def _ask(self, wanted: list[tuple[int, bytes]]) -> list[Command]:
        self._asked = wanted
        return [("MEMORY", "USAGE", key) for _, key in wanted]
