"""Keys with huge elements, and what reading them adds to a server's memory, as the kernel counts it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import redis

KINDS = ("list", "set", "zset", "hash", "stream")
MB = 1_000_000


def add_elements(server: redis.Redis, key: str, kind: str, sizes: Iterable[int]) -> None:
    """Make a collection with one element of each size in bytes. The field or score of each is its position."""
    for position, size in enumerate(sizes):
        element = (b"%d" % position).ljust(size, b"x")
        commands = {
            "list": ("RPUSH", key, element),
            "set": ("SADD", key, element),
            "zset": ("ZADD", key, position, element),
            "hash": ("HSET", key, position, element),
            "stream": ("XADD", key, f"{position + 1}-1", "field", element),
        }
        server.execute_command(*commands[kind])


@contextmanager
def growing_at_most(limit: int, *servers: redis.Redis) -> Iterator[None]:
    """Fail if one of these local servers has `limit` more bytes in RAM at any moment of the block."""
    before = {}
    for server in servers:
        server.memory_purge()  # or it would use pages again that it has freed
        process = Path(f"/proc/{server.info('server')['process_id']}")
        (process / "clear_refs").write_text("5")  # resets the peak
        before[process] = _peak(process)
    yield
    growth = [_peak(process) - peak for process, peak in before.items()]
    assert max(growth) <= limit, f"the servers grew by {[each // MB for each in growth]} MB"


def _peak(process: Path) -> int:
    return 1024 * int(re.findall(r"VmHWM:\s*(\d+) kB", (process / "status").read_text())[0])
