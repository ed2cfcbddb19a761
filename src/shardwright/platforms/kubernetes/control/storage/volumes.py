"""Reads and marks the volume claims of a cluster, and deletes a StatefulSet without its pods."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from shardwright.errors import ApplyError
from shardwright.model.spec_change import explained
from shardwright.platforms.kubernetes.control.client.api import Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.ownership import MARK, labels_of
from shardwright.platforms.kubernetes.pending_files import SHARED
from shardwright.platforms.kubernetes.pruning import missing_protection
from shardwright.platforms.kubernetes.volumes import APPENDONLY, EVICTS_FROM, UNUSED, released_volumes
from shardwright.ports import Clock
from shardwright.server.appendonly import appendonly_of, saves_nothing
from shardwright.server.pending_settings import eviction_limit
from shardwright.spec.model import ClusterSpec
from shardwright.waiting import Wait

GONE_LIMIT = 60.0
"""Time limit in seconds for Kubernetes to delete a StatefulSet. It usually takes less than a second."""


def read_claims(api: Api, spec: ClusterSpec) -> dict[str, Object]:
    """Read the volume claims of the cluster's pods, by name."""
    return {claim["metadata"]["name"]: claim for claim in read_objects(api, "PersistentVolumeClaim", spec.name)}


def read_released(api: Api, spec: ClusterSpec) -> list[str]:
    """See `released_volumes`. Empty if they would have no keys, and without the right to list volumes."""
    if not spec.persistence.uses_disk:
        return []
    return released_volumes(spec.name, api.namespace, if_allowed(lambda: api.objects("PersistentVolume")) or ())


def mark_claims(api: Api, spec: ClusterSpec) -> None:
    """Mark and protect the claims that Kubernetes has created during this deploy."""

    def mark(claim: Object) -> None:
        name = claim["metadata"]["name"]
        api.mark("PersistentVolumeClaim", name, labels={MARK: spec.name}, annotations=missing_protection(claim))

    api.run_parallel(mark, [claim for claim in read_claims(api, spec).values() if MARK not in labels_of(claim)])


def label_unused(
    api: Api, claims: Mapping[str, Mapping[str, Any]], used: Collection[str], *, add: bool
) -> Iterator[str]:
    """Remove the label `UNUSED` from the claims of the pods in `used`; with `add`, set it on all others.

    Yields the changes as text.
    """
    for name, claim in claims.items():
        unused = name.removeprefix("data-") not in used
        if unused == (UNUSED in (claim["metadata"].get("labels") or {})) or (unused and not add):
            continue
        if api.mark("PersistentVolumeClaim", name, labels={UNUSED: "true" if unused else None}):
            yield explained(f"PersistentVolumeClaim {name}: {'set' if unused else 'remove'} the label {UNUSED}")


def release_set(api: Api, clock: Clock, name: str) -> None:
    """Delete a StatefulSet but keep its pods. The next StatefulSet with the same name adopts them.

    Raises:
        ApplyError: ``set-not-released``.
    """
    wait = Wait(clock, GONE_LIMIT, pause=0.1)
    api.delete("StatefulSet", name, propagationPolicy="Orphan")
    if wait.still_missing(lambda: api.get("StatefulSet", name) is not None):
        text = f"Kubernetes has not deleted StatefulSet {name} within {GONE_LIMIT:.0f} s; its pods keep running"
        hint = "see whether kube-controller-manager runs; then deploy again: it makes the StatefulSet again"
        raise ApplyError("set-not-released", text, hint=hint)


def read_configuration(api: Api, spec: ClusterSpec) -> str:
    """Read the file that all servers share; empty without a ConfigMap."""
    files: Mapping[str, str] = (api.get("ConfigMap", spec.name) or {}).get("data") or {}
    return files.get(SHARED, "")


def note_eviction_limit(api: Api, spec: ClusterSpec) -> None:
    """Call this before the ConfigMap is deleted. Else the next deploy can't know that its servers would evict keys.

    It notes `appendonly`, too: with another value, they would start from the wrong file. A cache leaves no data, and
    gets no limit. So the next deploy takes none of its snapshots for data.
    """
    configuration = read_configuration(api, spec)
    if not configuration:
        return
    limit = None if saves_nothing(configuration) else str(eviction_limit(configuration))
    note = {EVICTS_FROM: limit, APPENDONLY: appendonly_of(configuration)}
    api.run_parallel(lambda name: api.mark("PersistentVolumeClaim", name, annotations=note), read_claims(api, spec))


def drop_notes(api: Api, claims: Mapping[str, Mapping[str, Any]]) -> None:
    """Call this once the ConfigMap exists. Later deploys would make the notes untrue."""
    for name, claim in claims.items():
        if {EVICTS_FROM, APPENDONLY}.intersection(claim["metadata"].get("annotations") or ()):
            api.mark("PersistentVolumeClaim", name, annotations={EVICTS_FROM: None, APPENDONLY: None})
