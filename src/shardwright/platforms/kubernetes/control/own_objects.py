"""`read_objects`: finds the objects of a cluster, whichever version of shardwright wrote them."""

from __future__ import annotations

from shardwright.platforms.kubernetes.control.client.api import MANAGER, Api, Object
from shardwright.platforms.kubernetes.ownership import INSTANCE, MANAGED_BY, MARK, owner


def read_objects(api: Api, kind: str, cluster: str, labels: str = "") -> list[Object]:
    """Read the objects of a kind that belong to a cluster, sorted by name. `labels` is a further label selector."""
    more = f",{labels}" if labels else ""
    if kind == "Pod":
        return api.objects(kind, f"{INSTANCE}={cluster},{MANAGED_BY}={MANAGER}{more}")
    # In this order, an object that gets its mark meanwhile is not missed.
    unmarked = [
        one for one in api.objects(kind, f"{MANAGED_BY}={MANAGER},!{MARK}{more}") if owner(kind, one) == cluster
    ]
    found = {one["metadata"]["name"]: one for one in (*unmarked, *api.objects(kind, f"{MARK}={cluster}{more}"))}
    return [found[name] for name in sorted(found)]
