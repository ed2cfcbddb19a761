"""The loads, copies and saves of one server, from the fields of `INFO persistence` and `INFO replication`. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from shardwright.model.work import Work
from shardwright.server.replies import number


def copy_work(name: str, info: Mapping[str, str]) -> Iterator[Work]:
    """What keeps this server from serving, or its replicas from being in step. A routine save is no such work."""
    is_copying = info.get("master_sync_in_progress") == "1"
    if "1" in (info.get("loading"), info.get("async_loading")):
        title = f"{name} loads its {'copy' if is_copying else 'data'}"
        yield Work(title, number(info, "loading_loaded_bytes"), number(info, "loading_total_bytes"))
    elif is_copying and (received := number(info, "master_sync_read_bytes")):
        yield Work(f"{name} receives its copy", received, number(info, "master_sync_total_bytes"))
    # Redis 8 has a state of its own for a replica that gets the snapshot over a second connection.
    if any(",state=wait_bgsave," in value or ",state=send_bulk_and_stream," in value for value in info.values()):
        # A server has one child at a time, so a copy may have to wait for a rewrite.
        yield from _child_work(name, info, "serves a full sync")


def save_work(name: str, info: Mapping[str, str]) -> Iterator[Work]:
    """The snapshot or the append-only file that this server is writing."""
    return _child_work(name, info, "saves a snapshot")


def move_work(name: str, info: Mapping[str, str]) -> Iterator[Work]:
    """The keys that the source of an atomic move has sent. Its total is left out: that counts the keys that stay, too."""
    action = "saves a snapshot" if info.get("rdb_bgsave_in_progress") == "1" else "sends its slots"
    return (replace(work, total=0) for work in _child_work(name, info, action))


def _child_work(name: str, info: Mapping[str, str], snapshot: str) -> Iterator[Work]:
    if total := number(info, "current_save_keys_total"):
        action = "writes its append-only file" if info.get("aof_rewrite_in_progress") == "1" else snapshot
        yield Work(f"{name} {action}", number(info, "current_save_keys_processed"), total, in_keys=True)
