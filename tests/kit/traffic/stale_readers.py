"""Clients with an old slot map: they keep asking the same servers for keys, and follow no redirection."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

import redis
from tests.kit.loopback.clusters import client
from tests.kit.repeating import repeating


@contextmanager
def stale_readers(ports: Sequence[int], password: str, keys: Mapping[str, str]) -> Iterator[Counter[str]]:
    """Read all keys on each port, again and again. Counts the answers as ``right``, ``wrong`` or ``refused``."""
    seen = Counter[str]()

    def read() -> None:
        for port in ports:
            with suppress(redis.RedisError), client(port, password) as one, one.pipeline(False) as pipeline:
                for key in keys:
                    pipeline.get(key)
                for found, wanted in zip(pipeline.execute(raise_on_error=False), keys.values(), strict=True):
                    seen["refused" if isinstance(found, Exception) else "right" if found == wanted else "wrong"] += 1

    with repeating(read, pause=0.05, limit=30):
        yield seen
