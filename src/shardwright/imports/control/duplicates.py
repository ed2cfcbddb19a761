"""`KeyNames`: finds keys that several sources have. The names wait in files without a name, not in memory."""

from __future__ import annotations

import marshal
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from tempfile import TemporaryFile
from typing import IO, Any

from shardwright.model.slots import slot_of

PART = 300_000
"""Names that are in memory at a time, unless there are more than `MOST_PARTS` times as many."""
MOST_PARTS = 200


class KeyNames:
    """The names of the keys of all sources. Close it after use."""

    def __init__(self) -> None:
        self._file = TemporaryFile()  # noqa: SIM115 - see `close`
        self._slots: dict[str, set[int]] = {}
        self._count = 0

    def close(self) -> None:
        """Delete the names."""
        self._file.close()

    def add(self, source: str, database: int, keys: list[bytes]) -> None:
        """Note some keys of a source."""
        self._slots.setdefault(source, set()).update(map(slot_of, keys))
        self._count += len(keys)
        _write(self._file, (source, database, keys))

    def duplicates(self) -> Iterator[tuple[bytes, str, str]]:
        """Yield each key that a second source has, too, with both sources. The shards of a cluster need no search."""
        if sum(map(len, self._slots.values())) == len(set[int]().union(*self._slots.values())):
            return
        with ExitStack() as files:
            count = min(MOST_PARTS, 1 + self._count // PART)
            parts = [files.enter_context(TemporaryFile()) for _ in range(count)]
            for source, database, keys in _read(self._file):
                shares: list[list[bytes]] = [[] for _ in parts]
                for key in keys:
                    shares[hash(key) % count].append(key)
                for part, share in zip(parts, shares, strict=True):
                    _write(part, (source, database, share))
            for part in parts:
                holders: dict[int, dict[bytes, str]] = {}
                for source, database, keys in _read(part):
                    holder = holders.setdefault(database, {}).setdefault
                    yield from ((key, first, source) for key in keys if (first := holder(key, source)) != source)


def _write(file: IO[bytes], batch: tuple[str, int, list[bytes]]) -> None:
    marshal.dump(marshal.dumps(batch), file)  # as one string, which is read with one call


def _read(file: IO[bytes]) -> Iterator[Any]:
    file.seek(0)
    with suppress(EOFError):
        while True:
            yield marshal.loads(marshal.load(file))  # noqa: S302 - only this process has the file
