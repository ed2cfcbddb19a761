"""Which backups stay, and which matter beside the newest whole one. Pure.

Those are newer ones that are torn or partial, and the last one before a loss of keys. A place may have thousands of
sets, so they are judged one at a time, the newest first, and none is kept in memory.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from math import ceil, inf

from shardwright.backups.manifest import is_torn
from shardwright.model.backup import BackupSet, ShardSnapshot, SnapshotCheck
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Place, cluster_of, place_arguments, time_of
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.slots import SlotSet
from shardwright.model.wording import count


@dataclass(frozen=True, slots=True)
class ListedSet:
    """One folder among the backups.

    Attributes:
        folder: where it is.
        backup: its manifest; None if the set can't be restored.
        has_manifest: false if the backup was interrupted, or is still running.
        owner: the deployment that its manifest names, also if the set is torn.
        fault: why it can't be restored, if it has a manifest.
        is_unseen: whether that is only because a remote has failed to give its manifest. It may be whole.
    """

    folder: Place
    backup: BackupSet | None
    has_manifest: bool = True
    owner: Owner | None = None
    fault: str = ""
    is_unseen: bool = False

    @classmethod
    def of(cls, folder: Place, backup: BackupSet, sizes: Mapping[str, int]) -> ListedSet:
        """A set whose manifest was read. `sizes` has the bytes of the files that exist."""
        if is_torn(backup, sizes):
            return cls(folder, None, owner=backup.owner, fault="a file is missing, or has another size")
        return cls(folder, backup, owner=backup.owner)

    def is_whole_of(self, cluster: str) -> bool:
        """Return whether it has all shards of `cluster`."""
        return self.backup is not None and self.backup.cluster == cluster and not self.backup.partial


def keys_in(backup: BackupSet, slots: SlotSet) -> int:
    """How many keys a set has in these slots. For a part of a snapshot, this is an estimate that errs upwards."""
    return sum(_snapshot_keys_in(snapshot, slots) for snapshot in backup.shards)


def _snapshot_keys_in(snapshot: ShardSnapshot, slots: SlotSet) -> int:
    """The manifest counts only keys without a TTL for each slot. The others are taken to be spread evenly."""
    shared = snapshot.slots & slots
    if not shared:
        return 0
    if shared == snapshot.slots:
        return snapshot.counts.keys
    counted = sum(keys for slot, keys in zip(snapshot.slots, snapshot.keys_per_slot, strict=False) if slot in shared)
    uncounted = snapshot.counts.expiring if snapshot.slot_counts else snapshot.counts.keys
    return counted + ceil(uncounted * len(shared) / len(snapshot.slots))


def emptied(snapshots: Iterable[ShardSnapshot], earlier: BackupSet) -> list[ShardSnapshot]:
    """Those of `snapshots` that have no keys, while `earlier` has some in their slots."""
    return [snapshot for snapshot in snapshots if not snapshot.counts.keys and keys_in(earlier, snapshot.slots)]


class Collapse:
    """Finds the sets before `newest` that may hold the only copy of lost data.

    They have more than twice the keys of every later whole set, or keys of a shard that is empty in all of those.
    """

    def __init__(self, newest: BackupSet) -> None:
        self._cluster, self._most_keys, self._shards = newest.cluster, newest.keys, list(newest.shards)

    def spares(self, listed: ListedSet) -> bool:
        """Whether this is such a set. Ask once for each set, the newest first."""
        backup = listed.backup
        if backup is None or backup.cluster != self._cluster:
            return False
        lost = emptied(self._shards, backup)
        is_spared = bool(lost) or backup.keys > 2 * self._most_keys
        if not backup.partial:
            self._most_keys = max(self._most_keys, backup.keys)
            self._shards = [snapshot for snapshot in self._shards if snapshot not in lost]
        return is_spared


class Expiry:
    """Finds the sets to delete after the whole backup `newest`.

    Those are the interrupted ones, and all that are older than the newest `keep` whole ones. A set with a manifest that
    can't be read stays: it may be good. So do those that `Collapse` spares, and those that began after `newest`.
    A set that an engine has refused replaces only others of its kind.
    """

    def __init__(self, newest: BackupSet, keep: int) -> None:
        self._newest, self._room, self._collapse = newest, keep - 1, Collapse(newest)
        self._checked_room = inf if newest.checked is SnapshotCheck.REFUSED else keep - 1

    def ends(self, listed: ListedSet) -> bool:
        """Whether this is such a set. Ask once for each other set, the newest first."""
        if time_of(listed.folder.name) > time_of(self._newest.name):
            return False
        if listed.backup is None:
            return not listed.has_manifest and cluster_of(listed.folder.name) == self._newest.cluster
        if listed.backup.cluster != self._newest.cluster:
            return False
        is_spared, is_refused = self._collapse.spares(listed), listed.backup.checked is SnapshotCheck.REFUSED
        has_room = (self._room if is_refused else self._checked_room) > 0
        if not listed.backup.partial:
            self._room -= 1
            self._checked_room -= 0 if is_refused else 1
        return not has_room and not is_spared


def collapse_finding(folder: Place, earlier: BackupSet, newest: BackupSet) -> Finding:
    """The warning about a set that `Collapse` spares, which is in `folder`."""
    text = f"this backup has {count(newest.keys, 'key')}, but that of {earlier.made} has {earlier.keys:,}, so it stays"
    if newest.keys and (lost := emptied(newest.shards, earlier)):
        text = f"this backup has no keys in {names_of(lost)}, but that of {earlier.made} has some there, so it stays"
    hint = f"if the keys are gone on purpose: shardwright backup delete {place_arguments(folder)}"
    return Finding("backup-keys-collapsed", Severity.WARNING, newest.cluster, text, hint)


def shrunk_finding(folder: Place, earlier: BackupSet, used: BackupSet) -> Finding:
    """The warning of a drill or a restore about a set that `Collapse` spares, which is in `folder`."""
    text = f"{used.name} is used, with {count(used.keys, 'key')}; the earlier backup {folder} has {earlier.keys:,}"
    return Finding("backup-keys-collapsed", Severity.WARNING, used.cluster, text, "to use that one, name its folder")


def names_of(snapshots: Iterable[ShardSnapshot]) -> str:
    """The names of the shards, for a message."""
    return ", ".join(snapshot.shard for snapshot in snapshots)


def torn_finding(torn: Place, used: BackupSet) -> Finding:
    """The error of a drill, and the warning of a restore, that passes over the newer set in `torn`."""
    text = f"the newest backup, {torn.name}, is not whole; the older one of {used.made} is used"
    hint = f"copy it again from where it came; or: shardwright backup create {ENVIRONMENT} --to {torn.parent}"
    return Finding("backup-torn", Severity.ERROR, used.cluster, text, hint)


def lack_of(partial: BackupSet) -> str:
    """What a partial set does not have, in words."""
    return f"it lacks {', '.join(partial.missing_shards)} (slots {partial.missing_slots})"


def partial_finding(folder: Place, partial: BackupSet, used: BackupSet) -> Finding:
    """The warning of a drill or a restore that passes over the newer, partial set in `folder`."""
    text = f"{folder} is newer, but {lack_of(partial)}; the whole backup of {used.made} is used"
    return Finding("backup-partial", Severity.WARNING, used.cluster, text)
