"""`RestoreRecord`: the note that a deployment got all its data from a backup. Pure.

It is stored beside the data, not in it. So no client sees it, no backup has it, and it is gone when the disks are.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass

from shardwright.model.backup import BackupSet
from shardwright.model.stored_json import Stored
from shardwright.server.replies import printable

FORMAT = 1


@dataclass(frozen=True, slots=True)
class RestoreRecord:
    """A rebuild whose data was proved.

    Attributes:
        backup: the name of the set.
        shards: the names of its shards that were restored. None means that the rebuild has only begun.
        ended: when that was; ISO 8601 in UTC, to the second.
    """

    backup: str
    shards: tuple[str, ...]
    ended: str

    def __str__(self) -> str:
        return f"restored from {printable(self.backup)} at {printable(self.ended)}"

    @classmethod
    def of(cls, backup: BackupSet, ended: str) -> RestoreRecord:
        """The record for all shards of `backup`."""
        return cls(backup.name, tuple(snapshot.shard for snapshot in backup.shards), ended)

    def covers(self, backup: BackupSet) -> bool:
        """Whether all shards of `backup` were restored."""
        return self.backup == backup.name and all(snapshot.shard in self.shards for snapshot in backup.shards)

    def to_json(self) -> str:
        """Return the stored form: one line of ASCII."""
        return json.dumps({"format": FORMAT, "backup": self.backup, "shards": list(self.shards), "ended": self.ended})


def newest_record(texts: Iterable[str]) -> RestoreRecord | None:
    """Return the newest of the stored records; None if none can be read. Each server has one of its own."""
    records = filter(None, map(_read, texts))
    # A small rebuild may begin and end in the same second.
    return max(records, key=lambda record: (record.ended, bool(record.shards)), default=None)


def _read(text: str) -> RestoreRecord | None:
    try:
        fields = Stored.parse(text, FORMAT)
        return RestoreRecord(fields["backup"].text, fields["shards"].texts, fields["ended"].text)
    except ValueError:
        return None
