"""Backups as values: the steps that make or restore one, and the contents of a finished set."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from shardwright.model.backup_owner import Owner
from shardwright.model.seat import Seat
from shardwright.model.server_modules import ModuleState, SearchIndexes
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wording import count, size


@dataclass(frozen=True, slots=True)
class CopyShard:
    """Make a snapshot of a shard on `node` and download it. For `memory` and `databases`, see `ShardSnapshot`."""

    node: Seat
    shard: str
    replica: bool
    keys: int
    memory: int
    databases: int = 1

    def __str__(self) -> str:
        role = "replica" if self.replica else "primary: no replica is in sync"
        return f"copy {self.shard} from {self.node} ({role}; {count(self.keys, 'key')}, {size(self.memory)} in memory)"


@dataclass(frozen=True, slots=True)
class RestoreShard:
    """Write the keys of one snapshot to the cluster, each to the primary that owns its slot. `size` is in bytes."""

    shard: str
    keys: int
    size: int

    def __str__(self) -> str:
        return f"write {count(self.keys, 'key')} of {self.shard} ({size(self.size)})"


@dataclass(frozen=True, slots=True)
class LoadFunctions:
    """Load the function libraries of a backup set on a primary."""

    node: Seat
    libraries: tuple[str, ...]

    def __str__(self) -> str:
        return f"load the functions {', '.join(self.libraries)} on {self.node}"


@dataclass(frozen=True, slots=True)
class SaveSnapshot:
    """Make a server save its data to its disk, after a restore, a move or an eviction."""

    node: Seat

    def __str__(self) -> str:
        return f"save a snapshot on {self.node}"


@dataclass(frozen=True, slots=True)
class RestoredKeys:
    """What became of the keys of a backup.

    Attributes:
        keys: how many have reached the cluster.
        existing: how many of those were there already, and were not replaced.
        expired: how many were left out, because their time to live has run out.
        unproved: what the proof could not cover, as a remark; see `BackupSet.slots_remark`.
        evicted: how many keys the servers of a cache have evicted meanwhile.
    """

    keys: int = 0
    existing: int = 0
    expired: int = 0
    unproved: str = ""
    evicted: int = 0

    def __add__(self, other: RestoredKeys) -> RestoredKeys:
        return RestoredKeys(self.keys + other.keys, self.existing + other.existing, self.expired + other.expired)

    @property
    def remarks(self) -> str:
        """Text to append to a sentence about `keys`; empty if all keys were written."""
        existing = f"; {self.existing:,} of them existed already" if self.existing else ""
        expired = f"; {count(self.expired, 'key')} expired since the backup" if self.expired else ""
        evicted = f"; the servers are full, and have evicted {count(self.evicted, 'key')}" if self.evicted else ""
        return existing + expired + evicted + self.unproved


class SnapshotCheck(StrEnum):
    """How a snapshot was checked when it was made, the best first."""

    ENGINE = "engine"
    """An engine has read all of it, and counted its keys."""
    CHECKSUM = "checksum"
    """It has the checksum that its server wrote at its end."""
    TRANSFER = "transfer"
    """Its server has sent it to the end."""
    REFUSED = "refused"
    """It has the right checksum, but the engine that should have read it could not."""


@dataclass(frozen=True, slots=True)
class SnapshotCounts:
    """What a snapshot has: keys, keys with an expiry, and function libraries."""

    keys: int
    expiring: int
    functions: int


@dataclass(frozen=True, slots=True)
class ShardSnapshot:
    """The snapshot of one shard.

    Attributes:
        shard, slots, epoch: see `ShardState`.
        node: the server that made it.
        file, size, sha256: its name in the set's folder, its bytes there, and their checksum.
        counts: what it holds; an estimate unless it is `counted`.
        made: it has all writes from before this time; ISO 8601 in UTC, to the second.
        memory: bytes that the server used.
        databases: how many numbered databases its keys need.
        slot_counts: `keys_per_slot` as text, with blanks between them. Few readers need these thousands of numbers.
        checked: how it was checked when it was made.
        refusal: the words of the engine that has refused it in this run. They may name a key, so they are not stored.
    """

    shard: str
    slots: SlotSet
    node: str
    file: str
    size: int
    sha256: str
    counts: SnapshotCounts
    made: str = ""
    epoch: int = 0
    memory: int = 0
    databases: int = 1
    slot_counts: str = ""
    checked: SnapshotCheck = SnapshotCheck.ENGINE
    refusal: str = field(default="", compare=False)

    @property
    def counted(self) -> bool:
        """Whether `counts` come from the snapshot. Otherwise they come from its server, while clients wrote."""
        return self.checked is SnapshotCheck.ENGINE

    @property
    def keys_per_slot(self) -> tuple[int, ...]:
        """Keys without an expiry in each of `slots`, as the snapshot notes them; empty if it does not."""
        return tuple(map(int, self.slot_counts.split()))

    @property
    def has_foreign_keys(self) -> bool:
        """Whether it is known to have keys outside of its slots."""
        return bool(self.slot_counts) and sum(self.keys_per_slot) < self.counts.keys - self.counts.expiring

    @property
    def most_expiring(self) -> int:
        """The largest number of keys with an expiry that it may have."""
        return self.counts.expiring if self.counted else sys.maxsize


@dataclass(frozen=True, slots=True)
class BackupSet:
    """A finished backup.

    Attributes:
        name: name of its folder.
        cluster: the cluster's name.
        made: the set has all writes from before this time; ISO 8601 in UTC, to the second.
        product, version: product and version of the servers.
        tool_version: version of shardwright.
        shards: one snapshot for each shard; together they cover all 16,384 slots, unless the set is partial.
        functions: function libraries: name to SHA-256 of the code.
        users: the names of the users.
        files: the files beside the snapshots: name to SHA-256.
        missing_shards: the names of the shards that were down.
        modules: the modules that the servers had loaded.
        indexes: the search indexes that any primary had. These are in the snapshots, but are no keys.
        owner: the deployment that it belongs to; None in sets of version 0.4 and earlier.
        data_mounts: by the name of a server on a host, the mount point that had its data. It is unknown for all others,
            and in sets of version 0.8 and earlier.
    """

    name: str
    cluster: str
    made: str
    product: str
    version: str
    tool_version: str
    shards: tuple[ShardSnapshot, ...]
    functions: Mapping[str, str]
    users: tuple[str, ...]
    files: Mapping[str, str] = field(default_factory=dict)
    missing_shards: tuple[str, ...] = ()
    modules: tuple[ModuleState, ...] = ()
    indexes: SearchIndexes = SearchIndexes()
    owner: Owner | None = None
    data_mounts: Mapping[str, str] = field(default_factory=dict)

    @property
    def partial(self) -> bool:
        """Whether the set was made without some shards."""
        return bool(self.missing_shards)

    @property
    def missing_slots(self) -> SlotSet:
        """The slots that no snapshot holds."""
        slots = ALL_SLOTS
        for shard in self.shards:
            slots -= shard.slots
        return slots

    @property
    def keys(self) -> int:
        """Number of keys in all shards."""
        return sum(shard.counts.keys for shard in self.shards)

    @property
    def expiring(self) -> int:
        """Number of keys with an expiry in all shards."""
        return sum(shard.counts.expiring for shard in self.shards)

    @property
    def most_expiring(self) -> int:
        """The largest number of keys with an expiry that all shards may have."""
        return sum(shard.most_expiring for shard in self.shards)

    @property
    def checked(self) -> SnapshotCheck:
        """The weakest check of a snapshot."""
        return max((shard.checked for shard in self.shards), key=[*SnapshotCheck].index, default=SnapshotCheck.ENGINE)

    @property
    def check_remark(self) -> str:
        """Text to append to a description of the set; empty if an engine has read all snapshots."""
        if self.checked is SnapshotCheck.REFUSED:
            return ", unchecked: an engine could not read it"
        return "" if self.checked is SnapshotCheck.ENGINE else f", only the {self.checked} was checked"

    @property
    def slots_remark(self) -> str:
        """Text to append to the result of a proof that would count the keys of each slot; empty if it can."""
        if len(self.shards) == 1 or all(shard.slot_counts for shard in self.shards):
            return ""
        return "; keys were not counted by slot, because the backup has no such counts"

    @property
    def size(self) -> int:
        """Size of all snapshots in bytes."""
        return sum(shard.size for shard in self.shards)

    def __str__(self) -> str:
        text = f"{count(self.keys, 'key')} of {count(len(self.shards), 'shard')}, {size(self.size)}{self.check_remark}"
        return f"{text}, without {', '.join(self.missing_shards)}" if self.partial else text
