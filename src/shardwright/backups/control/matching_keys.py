"""Finds the keys of a snapshot that match a pattern, and which of them a deployment lacks. Changes nothing.

The throw-away server does the matching, so a pattern means exactly what it means to `SCAN`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import cast

from shardwright.backups.control.ask_servers import CommandUnanswered, ask
from shardwright.backups.control.snapshot_keys import NEVER, read_sizes
from shardwright.members.replication.control.batch_digests import absence, absent_keys
from shardwright.model.backup import ShardSnapshot, SnapshotCounts
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import slot_of
from shardwright.ports import Transport

EXAMPLES = 3


@dataclass
class MatchingKeys:
    """The keys that match `pattern`, in the snapshots that were added.

    Attributes:
        pattern: as for ``SCAN MATCH``.
        shards: those of the deployment.
        databases: how many numbered databases its servers have.
        transport: leads to its servers.
        snapshots: those with such keys. Their counts, sizes and databases are those of these keys alone.
        existing: how many of the keys the deployment has.
        needs: the bytes of memory that each primary needs for the others.
        examples: the names of the first keys.
    """

    pattern: bytes
    shards: Sequence[ShardState]
    databases: int
    transport: Transport
    snapshots: list[ShardSnapshot] = field(default_factory=list)
    existing: int = 0
    needs: Counter[Seat] = field(default_factory=Counter)
    examples: list[bytes] = field(default_factory=list)
    _without_scripts: set[Seat] = field(default_factory=set)

    @property
    def keys(self) -> int:
        """How many keys match."""
        return sum(snapshot.counts.keys for snapshot in self.snapshots)

    def add(self, snapshot: ShardSnapshot, reader: Transport) -> None:
        """Search one snapshot. For `reader`, see `loaded_snapshot`; for errors, `ask`."""
        owners = {slot: index for index, shard in enumerate(self.shards) for slot in shard.slots & snapshot.slots}
        keys = expiring = memory = databases = 0
        for database, rows in read_sizes(reader, self.pattern):
            shares: dict[int, dict[bytes, int]] = defaultdict(dict)
            for key, expires, size in rows:
                if (index := owners.get(slot_of(key))) is not None:  # see `KeyCopy` for the others
                    shares[index][key] = int(size)
                    expiring += expires != NEVER
            for index, sizes in shares.items():
                keys += len(sizes)
                memory += sum(sizes.values())
                databases = max(databases, database + 1)
                self.examples += islice(sizes, EXAMPLES - len(self.examples))
                self._compare(self.shards[index].primary, database, sizes)
        if keys:
            counts = SnapshotCounts(keys, expiring, 0)
            self.snapshots.append(replace(snapshot, counts=counts, size=memory, memory=memory, databases=databases))

    def _compare(self, primary: Seat, database: int, sizes: Mapping[bytes, int]) -> None:
        if database >= self.databases:  # the restore is refused
            return
        missing = self._missing(primary, database, list(sizes))
        self.existing += len(sizes) - len(missing)
        self.needs[primary] += sum(sizes[name] for name in missing)

    def _missing(self, primary: Seat, database: int, names: Sequence[bytes]) -> list[bytes]:
        """A script is much faster than a command for each key. But a restore also works where scripts are disabled."""
        if primary not in self._without_scripts:
            try:
                (reply,) = ask(self.transport, primary, absence(names), database=database)
                return absent_keys(names, cast("bytes", reply))
            except CommandUnanswered:
                self._without_scripts.add(primary)
        replies = ask(self.transport, primary, *(("EXISTS", name) for name in names), database=database)
        return [name for name, exists in zip(names, replies, strict=True) if not exists]
