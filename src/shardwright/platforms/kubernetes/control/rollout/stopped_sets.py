"""Scales the StatefulSets of a cluster for `stop` and `start`, and remembers on each what it was.

A StatefulSet runs a range of ordinals. So it can keep only the pod of its primary, whichever that is. Its template
never changes, so the pods come back as they were.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from shardwright.errors import PlanError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.own_objects import read_objects

STOPPED, PRIMARY = "shardwright/stopped", "shardwright/primary"
"""Annotations: how many pods the set had before the stop, and the ordinal of its primary."""
_MANAGER = "shardwright-stop"
"""Owns the fields while the cluster is stopped. Afterwards nobody does, so a deploy can change them again."""


@dataclass(frozen=True, slots=True)
class SetState:
    """One StatefulSet.

    Attributes:
        name: its name.
        shard: its shard.
        ordinals: the pods that it wants now.
        members: how many pods it has when it is not stopped; 0 if somebody else has scaled it down.
        primary: the ordinal of its primary at the stop; None if that is unknown.
        stopped: whether a stop has begun, and no start has ended since.
        deletes_claims: whether Kubernetes would delete the volume claims of pods that it scales down.
    """

    name: str
    shard: str
    ordinals: range
    members: int
    primary: int | None
    stopped: bool
    deletes_claims: bool

    def pod(self, ordinal: int) -> str:
        """The name of one of its pods."""
        return f"{self.name}-{ordinal}"


def read_sets(api: Api, cluster: str) -> list[SetState]:
    """Read the StatefulSets of a cluster."""
    return [_set_state(found) for found in read_objects(api, "StatefulSet", cluster)]


def refuse_stopped(cluster: str, sets: Iterable[Mapping[str, Any]]) -> None:
    """Refuse to work on a cluster that somebody has stopped. The reconciler reports this, too, and undoes nothing.

    Raises:
        PlanError: ``deployment-stopped``.
    """
    if any(STOPPED in (found["metadata"].get("annotations") or {}) for found in sets):
        hint = f"shardwright start {ENVIRONMENT}  starts it with the same primaries"
        raise PlanError("deployment-stopped", f"somebody has stopped {cluster}", hint=hint)


def scale(api: Api, found: SetState, ordinals: Collection[int], *, members: int, primary: int | None) -> None:
    """Let a set run the pods from the lowest to the highest of `ordinals`, and mark it as stopped."""
    first = min(ordinals, default=0)
    spec = {"replicas": max(ordinals, default=-1) + 1 - first, "ordinals": {"start": first} if first else None}
    annotations = {STOPPED: str(members), PRIMARY: None if primary is None else str(primary)}
    _patch(api, found.name, {"metadata": {"annotations": annotations}, "spec": spec})


def release(api: Api, name: str) -> None:
    """Remove the marks of a stop from a set, and give up its fields."""
    owners = (api.get("StatefulSet", name) or {}).get("metadata", {}).get("managedFields") or ()
    others = [owner for owner in owners if owner.get("manager") != _MANAGER]
    _patch(api, name, {"metadata": {"annotations": {STOPPED: None, PRIMARY: None}, "managedFields": others}})


def _patch(api: Api, name: str, fields: Object) -> None:
    api.patch("StatefulSet", name, fields, fieldManager=_MANAGER, fieldValidation="Strict")


def _set_state(found: Object) -> SetState:
    meta, spec = found["metadata"], found["spec"]
    annotations = meta.get("annotations") or {}
    members, primary = annotations.get(STOPPED, ""), annotations.get(PRIMARY, "")
    first = (spec.get("ordinals") or {}).get("start", 0)
    return SetState(
        name=meta["name"],
        shard=meta["labels"]["shardwright/shard"],
        ordinals=range(first, first + spec["replicas"]),
        members=int(members) if members.isdecimal() else spec["replicas"],
        primary=int(primary) if primary.isdecimal() else None,
        stopped=STOPPED in annotations,
        deletes_claims=(spec.get("persistentVolumeClaimRetentionPolicy") or {}).get("whenScaled") == "Delete",
    )
