"""Folders that look like backups, for code that reads only manifests. Their snapshots can't be loaded."""

from __future__ import annotations

import fcntl
import hashlib
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from shardwright.backups.manifest import MANIFEST, to_json
from shardwright.model.backup import BackupSet, ShardSnapshot, SnapshotCounts
from shardwright.model.backup_owner import Owner
from shardwright.model.slots import SlotSet

THIRDS = tuple(map(SlotSet.parse, ("0-5461", "5462-10922", "10923-16383")))


def write_set(
    directory: Path,
    day: int,
    keys: tuple[int, int, int],
    cluster: str = "cache",
    owner: Owner | None = None,
    node: str = "here",
) -> Path:
    """Write the set of a day in January, with so many keys in each of three shards. Return its folder."""
    folder = directory / f"{cluster}-202601{day:02}T000000Z-0000"
    folder.mkdir(parents=True)
    shards = []
    for number, (slots, count) in enumerate(zip(THIRDS, keys, strict=True), start=1):
        name, file, content = f"shard-{number}", f"shard-{number}.rdb", b"REDIS0011"
        (folder / file).write_bytes(content)
        digest = hashlib.sha256(content).hexdigest()
        shards.append(ShardSnapshot(name, slots, node, file, len(content), digest, SnapshotCounts(count, 0, 0)))
    made = f"2026-01-{day:02}T00:00:00Z"
    backup = BackupSet(folder.name, cluster, made, "valkey", "8.1.1", "0.3.0", tuple(shards), {}, (), owner=owner)
    (folder / MANIFEST).write_text(to_json(backup))
    return folder


@contextmanager
def hanging(path: Path) -> Iterator[None]:
    """Whoever opens this file waits, as on a mount whose server is down."""
    with path.open("ab") as file:
        fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)  # the usual signal would end this process
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        yield
