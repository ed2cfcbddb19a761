"""Reads the copies that `Project.copy_disks` has made after a cut."""

from __future__ import annotations

from tests.faults.power.verdict import Shard


def find_scars(disks):
    """The kinds of harm that the cut has done to files."""
    scars = set()
    for file in disks.glob("*/data/*/appendonlydir/*.incr.aof"):
        if file.read_bytes().endswith(b"\0"):
            scars.add("zeros")
    for name in ("nodes.conf", "started.conf"):
        if any(file.stat().st_size == 0 for file in disks.glob(f"*/data/*/{name}")):
            scars.add(f"empty {name}")
    return sorted(scars)


def describe_shard(disks, members, absent_address, is_append_only):
    """The `Shard` of these servers. After a failover, two disks can be those of a primary."""
    folders = {address: disks / address / f"data/{port}" for address, port in members}
    absent = folders.pop(absent_address, None)
    if absent is None:
        return Shard(is_append_only=is_append_only)
    primaries = [data for data in folders.values() if not _is_replica(data)]
    has_files = all((data / "dump.rdb").exists() or (data / "appendonlydir").exists() for data in primaries)
    primary_is_absent = not primaries or _is_primary(absent)
    return Shard(primary_is_absent, not primary_is_absent, has_files, is_append_only)


def _saved_role(data):
    """The text of the file in which a server keeps its role. A cut may have emptied it."""
    return "".join(file.read_text() for file in (data / "nodes.conf", data / "started.conf") if file.exists())


def _is_replica(data):
    text = _saved_role(data)
    return "myself,slave" in text or "\nreplicaof " in f"\n{text}"


def _is_primary(data):
    return bool(_saved_role(data)) and not _is_replica(data)
