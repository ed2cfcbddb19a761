"""`ObjectWriter`: the one way in which a run writes the objects of a cluster. It keeps the list of the run's changes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field

from shardwright.model.progress import Progress, reporting
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams
from shardwright.platforms.kubernetes.control.failures.down_pods import Skips
from shardwright.platforms.kubernetes.control.pods.refresh_files import refresh_files
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import compare, write
from shardwright.platforms.kubernetes.control.rollout.reserved_nodes import NodeReservations
from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.meanings import deletion
from shardwright.platforms.kubernetes.object_changes import ObjectChange
from shardwright.ports import Clock
from shardwright.spec.model import ClusterSpec


@dataclass(frozen=True, slots=True)
class Journal:
    """What a run has done to objects and pods.

    Attributes:
        changes: in words.
        refreshed: see `refresh_files`.
        warnings: for the record of the run.
    """

    changes: list[str] = field(default_factory=list)
    refreshed: dict[str, str] = field(default_factory=dict)
    warnings: set[str] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class ObjectWriter:
    """Each method raises `ShardwrightError` if the API server rejects a request."""

    api: Api
    clock: Clock
    spec: ClusterSpec
    allowed: Collection[str]
    progress: Progress
    skips: Skips
    journal: Journal

    def apply(self, changes: Sequence[ObjectChange]) -> None:
        """Write these changes, and wait until running pods have their new files."""
        if not changes:
            return
        with reporting(self.progress, "objects", f"{len(changes)} to write"):
            with NodeReservations(self.api, self.clock, self.spec, self.progress).for_changes(changes):
                write(self.api, self.clock, changes, self.allowed)
                self.note(map(str, changes))
            if any(change.fields and change.manifest.configures_servers for change in changes):
                self.refresh_files()

    def update(self, manifests: Iterable[Manifest]) -> None:
        """Write those of these objects that differ now."""
        self.apply(compare(self.api, manifests, self.allowed))

    def delete(self, kind: str, name: str) -> None:
        """Delete an object, if it exists."""
        if self.api.delete(kind, name):
            self.note([deletion(kind, name)])

    def refresh_files(self) -> Collection[str]:
        """See `refresh_files`. Returns the names of the pods."""
        output = PodStreams(self.api).output
        pods = refresh_files(self.api, self.clock, self.spec.name, output, self.progress, self.skips.names())
        self.journal.refreshed.update(pods)
        return pods

    def note(self, changes: Iterable[str]) -> None:
        """Add changes that were made in another way."""
        self.journal.changes.extend(changes)
