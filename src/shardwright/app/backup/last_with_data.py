"""Finds the newest backup that has keys, for messages about lost data. Reads manifests, but no snapshots.

A message is still useful without it. So a place that is missing, unreadable or silent is no error here.
"""

from __future__ import annotations

import shlex
from dataclasses import dataclass, field

from shardwright.backups.control.store import Store, read_within
from shardwright.backups.ownership import likely_own
from shardwright.backups.retention import keys_in
from shardwright.errors import ShardwrightError
from shardwright.model.backup import BackupSet
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Place, is_on_hosts
from shardwright.model.key_record import KeyCount
from shardwright.model.slots import ALL_SLOTS, SlotSet

SECONDS = 10.0
HOST_SECONDS = 60.0
"""For the storage of the hosts, where each look is a login, and on a bare host also a mount."""


@dataclass(frozen=True, slots=True)
class BackupWithData:
    """A complete backup that has keys.

    Attributes:
        name: the name of its folder.
        made: it has all writes from before this time; ISO 8601 in UTC, to the second.
        keys: how many it has in the slots that were asked for; see `keys_in`.
        source: what ``--from`` takes, quoted for a shell. The password of a remote is masked.
        place: where its folder is.
        shards: the names of its shards with keys in these slots.
        counts: the keys without a TTL in each of these shards.
    """

    name: str
    made: str
    keys: int
    source: str
    place: Place | None = field(default=None, compare=False)
    shards: tuple[str, ...] = field(default=(), compare=False)
    counts: tuple[KeyCount, ...] = field(default=(), compare=False)


def last_with_data(
    place: Place, owner: Owner, slots: SlotSet = ALL_SLOTS, seconds: float | None = None, *, fewest: int = 1
) -> BackupWithData | None:
    """Return the newest complete backup of `owner` in `place` with keys in `slots`.

    An older one with at least `fewest` keys wins over one with fewer. Returns None if there is no backup with keys, or
    the place can't be read within `seconds`, which are by default the limit for its kind.
    """

    def search(store: Store) -> BackupWithData | None:
        newest = None
        for listed in likely_own(store.newest_first(owner.cluster), owner):
            backup = listed.backup
            if backup is not None and listed.is_whole_of(owner.cluster) and (keys := keys_in(backup, slots)):
                if keys >= fewest:
                    return _with_data(backup, listed.folder, slots)
                newest = newest or _with_data(backup, listed.folder, slots)
        return newest

    try:
        return read_within(place, seconds_for(place) if seconds is None else seconds, search)
    except ShardwrightError, OSError:
        return None


def seconds_for(place: Place) -> float:
    """How long a run waits for a place that it does not need."""
    return HOST_SECONDS if is_on_hosts(place) else SECONDS


def _with_data(backup: BackupSet, folder: Place, slots: SlotSet) -> BackupWithData:
    snapshots = [one for one in backup.shards if one.slots & slots and one.counts.keys]
    return BackupWithData(
        backup.name,
        backup.made,
        keys_in(backup, slots),
        shlex.quote(str(folder)),
        folder.parent,
        tuple(one.shard for one in snapshots),
        tuple(KeyCount(one.slots, one.counts.keys - one.counts.expiring) for one in snapshots),
    )
