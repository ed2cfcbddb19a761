"""Makes a few keys behave like many gigabytes, at no cost in CPU: the server sleeps after each key that it saves.

A server reports the progress of a save only after each 1,024 keys.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import redis
from tests.kit.waiting import wait_for

KEYS = 20_000
BALLAST = "{b16}ballast:"
"""Its slot is among the last of the first of three shards, which a fourth shard takes."""
ANSWERS_WHILE_LOADING = {"loading-process-events-interval-bytes": "4096"}
"""A server that loads answers after each 2 MB. That is many times a second with real data, but never with ours."""


def slow_settings(keys: int, *, save: float = 0, load: float = 0) -> dict[str, str]:
    """Settings with which so many keys take `save` seconds to save, send or rewrite, and `load` seconds to load."""
    return {"rdb-key-save-delay": str(round(save * 1e6 / keys)), "key-load-delay": str(round(load * 1e6 / keys))}


def add_ballast(primary: redis.Redis, keys: int = KEYS) -> None:
    """Write small keys, if this is the primary of their slot. So only one shard of a cluster becomes slow."""
    if primary.info("cluster")["cluster_enabled"]:
        try:
            primary.exists(BALLAST)
        except redis.ResponseError:
            return
    for first in range(0, keys, 1000):
        primary.mset({f"{BALLAST}{n}": os.urandom(20).hex() for n in range(first, first + 1000)})


def rewrite_at_once(server: redis.Redis) -> None:
    """Rewrite the append-only file without delay. Only then does each key of an MSET take its time to load."""
    delay = server.config_get("rdb-key-save-delay")["rdb-key-save-delay"]
    wait_for(lambda: not is_rewriting(server), "an earlier rewrite ends", 600)
    server.config_set("rdb-key-save-delay", 0)
    server.bgrewriteaof()
    wait_for(lambda: not is_rewriting(server), "the rewrite ends", 600)
    server.config_set("rdb-key-save-delay", delay)


def slow_down(server: redis.Redis, *, save: float = 0, load: float = 0) -> None:
    """Give a running server the `slow_settings` for the keys that it has. Without seconds, it is fast again."""
    for name, value in slow_settings(max(1, server.dbsize()), save=save, load=load).items():
        server.config_set(name, value)


def is_rewriting(server: redis.Redis) -> bool:
    """Whether the server writes a new append-only file, or is about to."""
    info = server.info("persistence")
    return bool(info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"])


def begin_full_copy(primary: redis.Redis, key: str) -> None:
    """Let the replicas miss more than the backlog holds. `key` is written and deleted for that."""
    copies, backlog = primary.info("stats")["sync_full"], primary.config_get("repl-backlog-size")["repl-backlog-size"]
    primary.config_set("repl-backlog-size", 16384)
    with primary.pipeline(transaction=True) as writes:
        writes.client_kill_filter(_type="replica")
        for _ in range(20):
            writes.set(key, "x" * 20_000)
        writes.delete(key).execute()
    wait_for(lambda: primary.info("stats")["sync_full"] > copies, "a full copy begins")
    primary.config_set("repl-backlog-size", backlog)


def force_full_copy(primary: redis.Redis, replica: redis.Redis, key: str) -> None:
    """Like `begin_full_copy`, and wait until the replica has its copy."""
    begin_full_copy(primary, key)
    wait_for(lambda: replica.info("replication")["master_link_status"] == "up", "the full copy ends")


@contextmanager
def unsaved_copy(primary: redis.Redis, replica: redis.Redis, key: str) -> Iterator[None]:
    """During the block, a local replica of Redis is in step, but its append-only file is from before its full copy."""
    slow_down(replica, save=3600)
    force_full_copy(primary, replica, key)
    wait_for(lambda: replica.info("persistence")["aof_rewrite_in_progress"], "the rewrite begins")
    slow_down(replica)  # the child keeps its delay
    child = _rewriting_child(replica.info("server")["process_id"])
    try:
        yield
    finally:
        # After this signal, the server begins again, and does not count a failure.
        with suppress(ProcessLookupError):
            os.kill(child, signal.SIGUSR1)


def _rewriting_child(pid: int) -> int:
    """The file that a child writes has its process ID in the name."""
    directory = Path(f"/proc/{pid}/cwd")
    wait_for(lambda: any(directory.glob("temp-rewriteaof-[0-9]*.aof")), "the child opens its file")
    newest = max(directory.glob("temp-rewriteaof-[0-9]*.aof"), key=lambda file: file.stat().st_mtime)
    return int(newest.stem.rpartition("-")[2])
