"""Notices that a Helm release has got another ``cluster.name``. Its data would stay behind, in the old cluster.

Helm replaces all objects of the chart then. Only the status of the old cluster is left to say whose it was.
"""

from __future__ import annotations

from collections.abc import Collection

from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.records.reconciler_status import STATUS_OF, write_status
from shardwright.platforms.kubernetes.ownership import labels_of

_RELEASE = "shardwright/release"
"""An annotation of the chart's ConfigMap: ``RELEASE/CHART``. A release may have the chart twice, under two aliases."""


def note_release(api: Api, cluster: str) -> None:
    """Write the release into the status, if the chart has installed the reconciler."""
    if release := _release(api, cluster):
        write_status(api, cluster, {"release": release})


def refuse_renamed(api: Api, cluster: str, allowed: Collection[str]) -> None:
    """Ask for consent if this cluster is new, and its release has data under another name.

    Raises:
        ShardwrightError: `allowed` lacks ``starts-second-cluster``, or the API server rejects a request.
    """
    if not (release := _release(api, cluster)) or _exists(api, cluster):
        return
    if not (others := [name for name in _clusters_of(api, release) if _exists(api, name)]):
        return
    old = " or ".join(others)
    text = (
        f"cluster.name is {cluster}, but this release has its data in the cluster {old}. A cluster can't be renamed. This "
        f"deploy would start a second, empty one, and leave {old} running without a reconciler"
    )
    if refusal := missing_consent((Hazard(HazardKind.STARTS_SECOND_CLUSTER, cluster, text),), allowed, "the deploy"):
        refusal.hint = f"to keep your data, set cluster.name back to {old}. For a second cluster, {refusal.hint}"
        raise refusal


def _release(api: Api, cluster: str) -> str:
    return max(_releases(api, cluster), default="")


def _releases(api: Api, cluster: str) -> set[str]:
    """Those that have the chart's objects for this cluster now. Up to 0.5.0, two aliases could share a cluster."""
    found = api.objects("ConfigMap", f"shardwright/manages={cluster}")
    return {str((one["metadata"].get("annotations") or {}).get(_RELEASE, "")) for one in found} - {""}


def _clusters_of(api: Api, release: str) -> list[str]:
    """The clusters that this release may have had under this alias."""
    release_name = release.partition("/")[0]
    names = []
    for status in api.objects("ConfigMap", STATUS_OF):
        name, data = labels_of(status).get(STATUS_OF, ""), status.get("data") or {}
        if "release" in data:
            # Any alias counts: it may have changed together with the name.
            was_ours = data["release"].partition("/")[0] == release_name
        else:
            # Version 0.3.0 noted no release, so only the default name tells.
            was_ours = data.get("chart") == "true" and name == release_name
        # A cluster that another alias manages is not left behind.
        if was_ours and _releases(api, name) <= {release}:
            names.append(name)
    return sorted(names)


def _exists(api: Api, cluster: str) -> bool:
    """A cache without volumes has no claims, and a removed cluster has only claims."""
    return any(read_objects(api, kind, cluster) for kind in ("PersistentVolumeClaim", "StatefulSet"))
