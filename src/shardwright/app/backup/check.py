"""The use case `backup check`: proves that a backup set can be restored. Needs only this machine."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path

from shardwright.app.backup.local_engine import local_engine
from shardwright.backups.control.ask_servers import read_loads
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.slot_counts import count_per_slot
from shardwright.backups.control.snapshot_check import check_snapshot
from shardwright.backups.control.snapshot_server import SEAT, loaded_snapshot
from shardwright.errors import OptionError, PlanError
from shardwright.model.backup import ShardSnapshot
from shardwright.model.backup_place import place_arguments
from shardwright.model.progress import Progress, reporting
from shardwright.model.server_modules import Module
from shardwright.model.wording import count
from shardwright.ports import Transport
from shardwright.spec.local_files.file_access import ACCESS_HINT, denial


def check_backup(source: SetReader, progress: Progress, server: Path | None = None, modules: Sequence[str] = ()) -> int:
    """Let the engine check each snapshot and load it. Return the number of keys. For `server`, see `local_engine`.

    `modules` are files on this machine, each followed by its arguments.

    Raises:
        ShardwrightError: a snapshot can't be loaded, or differs from the manifest.
    """
    loaded, total = [*map(_module, modules)], 0
    with local_engine(server) as program:
        for shard in source.backup.shards:
            with reporting(progress, f"load {shard.shard}") as phase:
                keys = _check_shard(source, shard, program, loaded)
                phase.result = count(keys, "key")
            total += keys
    return total


def _check_shard(source: SetReader, shard: ShardSnapshot, program: Path, modules: Sequence[Module]) -> int:
    with source.plain(shard.file) as file:
        counts = check_snapshot(program, file)
        with loaded_snapshot(program, file, modules) as reader:
            fault = next(_differences(shard, reader), "")
    if fault:
        hint = f"use another backup: shardwright backup list {place_arguments(source.folder.parent)}"
        raise PlanError("backup-damaged", f"{source.folder}: {shard.shard} has {fault}", hint=hint)
    return counts.keys


def _module(text: str) -> Module:
    file, *arguments = [text] if os.path.isfile(text) else text.split() or [""]
    if reason := denial(file):
        raise OptionError("option-refused", f"the module can't be read: {reason}", hint=ACCESS_HINT)
    if not os.path.isfile(file):
        raise OptionError("option-refused", f"the module {file!r} is no file", hint="name the .so file on this machine")
    return Module(str(Path(file).absolute()), arguments=tuple(arguments))


def _differences(shard: ShardSnapshot, reader: Transport) -> Iterator[str]:
    load, wanted = read_loads(reader, [SEAT])[SEAT], shard.counts.keys - shard.counts.expiring
    if shard.counted and load.keys - load.expiring != wanted:
        yield f"{load.keys - load.expiring:,} keys without a time to live, wanted {wanted:,}"
    if not shard.slot_counts:
        return
    for slot, noted, found in zip(shard.slots, shard.keys_per_slot, count_per_slot(reader, shard.slots), strict=False):
        if found != noted:
            yield f"{found:,} keys without a time to live in slot {slot}, wanted {noted:,}"
