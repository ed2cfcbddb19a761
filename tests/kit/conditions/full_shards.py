"""The condition *full*: servers that live at their memory limit, or hold keys that are too large to read at once.

Give the deployment the `settings` of a condition, and then let it `fill` each primary.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from itertools import count, islice

import redis
from redis.crc import key_slot
from tests.kit.conditions.huge_keys import add_elements

VALUE_BYTES = 3_000
CACHE = {"maxmemory": "32mb", "maxmemory-policy": "allkeys-lru"}
STORE = {"maxmemory": "64mb", "maxmemory-policy": "noeviction"}
ROOMY = {"maxmemory": "256mb"}


@dataclass(frozen=True)
class Full:
    """One way to be full. If it `evicts`, any key may be missing later, but none may be wrong."""

    settings: Mapping[str, str]
    fill: Callable[[redis.Redis], None]
    evicts: bool = False


def value_of(key: str) -> str:
    """What `fill_cache` and `fill_store` write."""
    return key.ljust(VALUE_BYTES, ".")


def own_keys(primary: redis.Redis, prefix: str) -> Iterator[str]:
    """Endless names that this primary serves, spread over its slots."""
    names = (f"{prefix}:{number}" for number in count())
    if not primary.info("cluster")["cluster_enabled"]:
        return names
    (myself,) = (node for node in primary.execute_command("CLUSTER NODES").values() if "myself" in node["flags"])
    slots = {slot for ends in myself["slots"] for slot in range(int(ends[0]), int(ends[-1]) + 1)}
    assert slots, "this server owns no slot"
    return (name for name in names if key_slot(name.encode()) in slots)


def evicted(server: redis.Redis) -> int:
    return server.info("stats")["evicted_keys"]


def share_in_use(server: redis.Redis) -> float:
    """The share of its `maxmemory` that a server uses."""
    memory = server.info("memory")
    return (memory["used_memory"] - memory["mem_not_counted_for_evict"]) / memory["maxmemory"]


def fill_cache(primary: redis.Redis) -> None:
    """Write until the server evicts."""
    before = evicted(primary)
    _fill(primary, lambda: evicted(primary) > before + 200)


def fill_store(primary: redis.Redis, share: float = 0.85) -> None:
    """Write until the server uses this share of its `maxmemory`."""
    _fill(primary, lambda: share_in_use(primary) >= share)


def add_huge_key(primary: redis.Redis) -> None:
    """One hash of 400,000 fields."""
    script = "for n = ARGV[1], ARGV[1] + 19999 do redis.call('HSET', KEYS[1], 'field:' .. n, ARGV[2]) end"
    key = next(own_keys(primary, "huge-key"))
    for first in range(0, 400_000, 20_000):
        primary.eval(script, 1, key, first, "v" * 30)


def add_huge_elements(primary: redis.Redis) -> None:
    """One list of 100 values of 500 kB."""
    add_elements(primary, next(own_keys(primary, "huge-elements")), "list", [500_000] * 100)


def _fill(primary: redis.Redis, is_full: Callable[[], bool]) -> None:
    assert primary.info("memory")["maxmemory"], "this server has no limit"
    keys = own_keys(primary, "full")
    while not is_full():
        with primary.pipeline(transaction=False) as writes:
            for key in islice(keys, 100):
                writes.set(key, value_of(key))
            writes.execute()


FULL = {
    "cache": Full(CACHE, fill_cache, evicts=True),
    "store": Full(STORE, fill_store),
    "huge-key": Full(ROOMY, add_huge_key),
    "huge-elements": Full(ROOMY, add_huge_elements),
}
