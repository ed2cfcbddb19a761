"""Limits of a server and its machine that both planning and verification use. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from shardwright.engines.values import bytes_of
from shardwright.errors import choices
from shardwright.model.option_words import ENVIRONMENT

MAXCLIENTS = "maxclients"
NEARLY = 0.95
"""Share of `maxmemory` or `maxclients` from which a server gets a warning."""
SMALL_DATA = 16 << 20
"""A server with fewer bytes in use gets no early warning about its data."""
VALUE_LIMITS = {"proto-max-bulk-len": 512 << 20, "client-query-buffer-limit": 1 << 30}
"""The settings that limit the size of a value in a command, with their defaults."""
DISK_HINT = choices(
    "make room or repair its disk (df -h, dmesg), but don't restart it: its newest writes are only in memory. Then send "
    "it BGSAVE and BGREWRITEAOF:  shardwright explain incidents#disk-full",
    "if its log says that it can't fork, run on its host:  sysctl vm.overcommit_memory=1",
    f"if its log says 'Stale file handle':  shardwright storage remount {ENVIRONMENT}",
)
"""What to do about a server that can't write to its disk."""
DELETED = "its data directory was deleted"
COPY_FIRST = (
    "don't stop it before others have its keys, which are only in its memory: a replica in sync, or a backup:  "
    f"shardwright backup create {ENVIRONMENT} --to DIR"
)
"""What to do first about a server whose data directory was deleted."""
_WRITES = (
    ("rdb_last_bgsave_status", "its last snapshot failed"),
    ("aof_last_write_status", "its last write to the append-only file failed"),
    ("aof_last_bgrewrite_status", "its last rewrite of the append-only file failed"),
)


def disk_failures(info: Mapping[str, str], settings: Mapping[str, str]) -> tuple[str, ...]:
    """Return why a server can't write to its disk, in words; empty if it can.

    Args:
        info: the fields of `INFO persistence`.
        settings: its settings. A server whose working directory was deleted gives an empty `dir`.
    """
    deleted = (DELETED,) if settings.get("dir") == "" else ()
    return (*deleted, *(words for name, words in _WRITES if info.get(name) == "err"))


def disk_hint(failures: Collection[str]) -> str:
    """Return what to do about the `disk_failures` of one or more servers."""
    return f"{COPY_FIRST}  then end it (kill -9) and deploy" if DELETED in failures else DISK_HINT


def memory_limit(settings: Mapping[str, str]) -> int:
    """Return a server's `maxmemory` in bytes, from its settings; 0 if it has no limit."""
    text = settings.get("maxmemory", "0")
    return int(text) if text.isdecimal() else 0


def client_memory_limit(settings: Mapping[str, str]) -> int:
    """Return `maxmemory-clients` in bytes; 0 if it has no effect."""
    text = settings.get("maxmemory-clients", "0")
    if text.endswith("%"):
        return (bytes_of(settings.get("maxmemory", "0")) or 0) * int(text[:-1]) // 100
    return bytes_of(text) or 0


def evictable_keys[Count: (int, float)](settings: Mapping[str, str], keys: Count, expiring: Count) -> Count:
    """Return how many of its `keys` a full server may evict, if `expiring` of them have a time to live."""
    policy = settings.get("maxmemory-policy", "noeviction").lower()
    if policy == "noeviction" or settings.get("import-mode") == "yes":
        return 0
    return expiring if policy.startswith("volatile") else keys


def is_cache(settings: Mapping[str, str]) -> bool:
    """Return whether a server with these settings evicts keys when it is full."""
    return bool(evictable_keys(settings, 1, 1))


def largest_value(settings: Mapping[str, str]) -> int:
    """Return the bytes of the largest value that a client may send to a server with these settings."""
    return min(bytes_of(settings.get(name, "")) or default for name, default in VALUE_LIMITS.items())


def replicas_to_write(settings: Mapping[str, str]) -> int:
    """How many replicas a primary with these settings needs to accept writes; 0 if it needs none."""
    count = settings.get("min-replicas-to-write", "0")
    return int(count) if count.isdecimal() and settings.get("min-replicas-max-lag") != "0" else 0
