"""The modules that come with Redis 8, and those that are built into an engine.

Files and directories are those of redis/redis-debian (redis_with_modules.conf), redis/redis-rpm (redis.conf) and
redis/docker-library-redis (docker-entrypoint.sh).
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from types import MappingProxyType
from typing import Any

IN_PACKAGES = "/usr/lib/redis/modules"
IN_IMAGES = "/usr/local/lib/redis/modules"
BUILT_IN = frozenset({"lua", "vectorset"})
"""Valkey 9.1 and Redis 8 list these as modules."""
SEARCH = "search"
"""RediSearch 2 and later, and valkey-search. They keep the definitions of indexes outside the keys."""
OLD_SEARCH, OLD_INDEX = "ft", "ft_index0"
"""RediSearch 1, and the type of the key that defines an index. It keeps each index in many keys."""
SEARCH_ASKS_ALL_SHARDS = 80_000
"""From version 8 on, RediSearch sends each query to all shards. It fails if one lacks the index (redis#14724)."""
TIME_SERIES, TIME_SERIES_TYPE = "timeseries", "TSDB-TYPE"
TIME_SERIES_FOLLOWS_CLUSTER = 81_000
"""From version 8.10 on, RedisTimeSeries is told of changes of the cluster by its server (RedisTimeSeries#2104)."""
_IMAGE = re.compile(r"(?:[^@]*/library/|library/|docker\.io/)?redis:(?:latest|(?:[89]|[1-9]\d)(?:[.-][^@]*)?)(?:@.*)?")


@dataclass(frozen=True, slots=True)
class KnownModule:
    """The name of a module's file, the names that it may have in `MODULE LIST`, and the types of its keys."""

    file: str
    names: tuple[str, ...]
    types: tuple[str, ...]


KNOWN: Mapping[str, KnownModule] = MappingProxyType(
    {
        "json": KnownModule("rejson.so", ("ReJSON", "json"), ("ReJSON-RL",)),
        "bloom": KnownModule(
            "redisbloom.so", ("bf",), ("MBbloom--", "MBbloomCF", "CMSk-TYPE", "TopK-TYPE", "TDIS-TYPE")
        ),
        "timeseries": KnownModule("redistimeseries.so", (TIME_SERIES,), (TIME_SERIES_TYPE,)),
        "search": KnownModule(
            "redisearch.so", (SEARCH, OLD_SEARCH), (OLD_INDEX, "ft_invidx", "ft_tagidx", "numericdx", "trietype0")
        ),
    }
)
"""By their names in `cluster.yml`, in the order in which Redis's packages load them."""


def own_names(name: str) -> tuple[str, ...]:
    """The names in `MODULE LIST` that a name in `cluster.yml` stands for."""
    if name in KNOWN:
        return KNOWN[name].names
    return (name,) if name else ()


def types_of(own_name: str) -> tuple[str, ...]:
    """The types of the keys of a loaded module, as far as they are known."""
    return next((known.types for known in KNOWN.values() if own_name in known.names), ())


def is_fit_for_atomic_moves(product: str, own_name: str, version: int) -> bool:
    """Whether slots may move atomically with this row of `MODULE LIST`. False for a module that we don't know."""
    since = _atomic_moves().get(product, {}).get(own_name, {}).get("since")
    return since is not None and version >= since


@cache
def _atomic_moves() -> dict[str, Any]:
    return tomllib.loads(files("shardwright.engines").joinpath("data", "module_moves.toml").read_text(encoding="utf-8"))


def image_has_modules(image: str) -> bool:
    """Whether this is the name of an official image of Redis 8 or later."""
    return _IMAGE.fullmatch(image) is not None


def unloaded_text(place: str, present: Iterable[str], loaded: Collection[str]) -> str:
    """Say which known modules of `place` stay unloaded; empty if none does. The other arguments are paths."""
    unloaded = {path.rpartition("/")[2] for path in present} - {path.rpartition("/")[2] for path in loaded}
    names = ", ".join(name for name, known in KNOWN.items() if known.file in unloaded)
    return f"{place} has modules that stay unloaded: {names}; to load one, add it to modules" if names else ""
