"""The record of the backups that a check or a drill has loaded into a server. `--keep` spares the newest of them.

The check during a backup reads one value at a time. It passes some snapshots that no server loads, such as one with a
key twice. If all later backups have that fault, the last loaded one is the only good one.
"""

from __future__ import annotations

import json
from pathlib import Path

from shardwright.backups.control.remote_stores import remote_store
from shardwright.backups.control.store import Store, open_store
from shardwright.errors import ShardwrightError
from shardwright.model.backup import BackupSet
from shardwright.model.backup_place import Place, cluster_of
from shardwright.model.stored_json import Stored
from shardwright.whole_files import PUBLIC, write_whole

FORMAT = 1
REMEMBERED = 20
"""How many names the record has for each deployment."""


def loaded_names(store: Store, cluster: str) -> set[str]:
    """The names of the loaded sets of all deployments with this name.

    Raises:
        OSError, ObservationError: there is a record, but it can't be read.
    """
    return {name for names in _read(store, cluster).values() for name in names}


def note_loaded(folder: Place, backup: BackupSet) -> str:
    """Note beside `folder` that its set was loaded. Returns a warning if that fails, as in a read-only place."""
    # `--keep` deletes no set without an owner, and a partial one can't stand in for a whole one.
    if backup.owner is None or backup.partial:
        return ""
    folder = folder.resolve() if isinstance(folder, Path) else folder
    # The manifest may be anyone's, so it must not choose the path of the record.
    if cluster_of(folder.name) != backup.cluster:
        return ""
    place = folder.parent
    try:
        record = _read(open_store(place), backup.cluster)
        earlier = record.get(backup.owner.digest, [])
        if backup.name in earlier:
            return ""
        record[backup.owner.digest] = sorted([*earlier, backup.name])[-REMEMBERED:]
        text = json.dumps({"format": FORMAT, "loaded": record}) + "\n"
        if isinstance(place, Path):
            write_whole(place / _file(backup.cluster), text, PUBLIC)
        else:
            remote_store(place).write_record(_file(backup.cluster), text.encode())
    except (OSError, ShardwrightError) as error:
        reason = error.message if isinstance(error, ShardwrightError) else error.strerror
        return f"--keep will not spare this backup, because {place / _file(backup.cluster)} can't be written: {reason}"
    return ""


def _read(store: Store, cluster: str) -> dict[str, list[str]]:
    """The names by the digest of their owner; empty if the record is missing or damaged."""
    try:
        fields = Stored.parse(store.read_record(_file(cluster)))
        return {digest: [*names.texts] for digest, names in fields["loaded"].items()}
    except FileNotFoundError, ValueError:
        return {}


def _file(cluster: str) -> str:
    return f"{cluster}.loaded.json"
