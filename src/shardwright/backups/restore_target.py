"""`RestoreTarget`: what a server can take, whether it runs or is only planned. Finds what it can't. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from shardwright.engines.snapshot_formats import readers_of, reads
from shardwright.engines.version import Version, VersionRange
from shardwright.errors import PlanError
from shardwright.model.backup import BackupSet, ShardSnapshot
from shardwright.model.server_modules import SearchIndexes
from shardwright.server.limits import largest_value

SETTINGS = ("databases", "cluster-databases", "proto-max-bulk-len", "client-query-buffer-limit", "rdb-version-check")
"""The settings that decide what a server takes."""


@dataclass(frozen=True, slots=True)
class RestoreTarget:
    """A server that gets keys.

    Attributes:
        name: what messages call it.
        product: ``redis`` or ``valkey``.
        versions: its version; a range if it is not installed yet.
        sharded: whether it is a cluster's node.
        settings: at least those of `SETTINGS` that differ from the engine's defaults.
        modules: the names of its modules. Of a server that does not run yet, only those that are built in.
        indexes: its search indexes.
    """

    name: str
    product: str
    versions: Version | VersionRange
    sharded: bool
    settings: Mapping[str, str]
    modules: frozenset[str]
    indexes: SearchIndexes = SearchIndexes()

    @property
    def engine(self) -> str:
        """Product and version, in words."""
        return f"{self.product} {self.versions}".removesuffix(" any")

    @property
    def databases(self) -> int:
        """How many numbered databases it has."""
        name, default = ("cluster-databases", "1") if self.sharded else ("databases", "16")
        return int(self.settings.get(name, default))

    @property
    def largest_value(self) -> int:
        """The bytes of the largest value that a client may send."""
        return largest_value(self.settings)

    def reads(self, number: int) -> bool:
        """Return whether it may accept values of this RDB format."""
        return self.settings.get("rdb-version-check") == "relaxed" or reads(self.product, self.versions, number)


def unfit(text: str, hint: str) -> PlanError:
    """Return the error for a backup that the servers can't take."""
    return PlanError("backup-does-not-fit", text, hint=hint)


def format_refusals(backup: BackupSet, number: int, targets: Sequence[RestoreTarget]) -> Iterator[PlanError]:
    """Yield a refusal for each server that can't read a backup of this RDB format."""
    for target in targets:
        if not target.reads(number):
            made = f"{backup.name} was made by {backup.product} {backup.version} (RDB format {number})"
            text = f"{made}; {target.name} has {target.engine}, which can't read that"
            yield unfit(text, f"restore into a cluster whose engine is {readers_of(number)}")


def database_refusals(snapshots: Sequence[ShardSnapshot], targets: Sequence[RestoreTarget]) -> Iterator[PlanError]:
    """Yield a refusal for each server that lacks a database in which the snapshots have keys."""
    wanted = max(snapshot.databases for snapshot in snapshots)
    for target in targets:
        if target.databases < wanted:
            text = (
                f"the backup has keys in database {wanted - 1}; the last one of {target.name} is {target.databases - 1}"
            )
            if target.sharded:
                hint = f"use Valkey 9 with settings: {{cluster-databases: {wanted}}}; or restore to Sentinels"
            else:
                hint = f"write this into cluster.yml: settings: {{databases: {wanted}}}"
            yield unfit(text, hint)
