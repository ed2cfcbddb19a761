"""Finds and protects the objects of a cluster, whichever version of shardwright wrote them."""

from __future__ import annotations

from base64 import b64decode
from functools import partial

from shardwright.platforms.kubernetes.containers import servers_secret
from shardwright.platforms.kubernetes.control.client.api import MANAGER, Api, Object, if_allowed
from shardwright.platforms.kubernetes.ownership import INSTANCE, MANAGED_BY, MARK, owner
from shardwright.platforms.kubernetes.pending_files import SHARED
from shardwright.platforms.kubernetes.pruning import missing_protection

KINDS = ("StatefulSet", "PodDisruptionBudget", "NetworkPolicy", "Service", "ConfigMap", "Secret")
"""What a deploy creates in the namespace, in the order of a removal."""
_OPTIONAL_SECRETS = (".servers", "-sidecars", "-tls", ".password-history")
"""The suffixes of a cluster's Secrets, beside the one with its own name."""


def read_objects(api: Api, kind: str, cluster: str, labels: str = "") -> list[Object]:
    """Read the objects of a kind that belong to a cluster, sorted by name. `labels` is a further label selector."""
    more = f",{labels}" if labels else ""
    if kind == "Pod":
        return api.objects(kind, f"{INSTANCE}={cluster},{MANAGED_BY}={MANAGER}{more}")
    if kind == "Secret":
        assert not labels
        return _read_secrets(api, cluster)
    # In this order, an object that gets its mark meanwhile is not missed.
    unmarked = [
        one for one in api.objects(kind, f"{MANAGED_BY}={MANAGER},!{MARK}{more}") if owner(kind, one) == cluster
    ]
    found = {one["metadata"]["name"]: one for one in (*unmarked, *api.objects(kind, f"{MARK}={cluster}{more}"))}
    return [found[name] for name in sorted(found)]


def orphaned_pods(api: Api, cluster: str) -> list[str]:
    """The names of the members that no StatefulSet owns, and that nobody has deleted. Kubernetes lets them run on.

    ``kubectl delete --cascade=orphan`` leaves such pods, and so does a deploy that is killed while it replaces a set.
    """
    names = []
    for pod in read_objects(api, "Pod", cluster):
        metadata = pod["metadata"]
        if metadata.get("ownerReferences") or "deletionTimestamp" in metadata:
            continue
        if owner("Pod", pod) == cluster:  # somebody's own pod may have the labels of a member
            names.append(metadata["name"])
    return sorted(names)


def _read_secrets(api: Api, cluster: str) -> list[Object]:
    """By name, because the right to list Secrets shows the content of all in the namespace."""
    secrets = [api.get("Secret", cluster)]
    # A Role need not name those that this cluster does not use.
    secrets += [if_allowed(partial(api.get, "Secret", cluster + suffix)) for suffix in _OPTIONAL_SECRETS]
    return [secret for secret in secrets if secret is not None and owner("Secret", secret) == cluster]


def read_server_file(api: Api, cluster: str) -> str:
    """Read the configuration that all servers share, with the lines of its Secret; empty if there is none."""
    public = ((api.get("ConfigMap", cluster) or {}).get("data") or {}).get(SHARED, "")
    return public and f"{public}\n{deployed_files(api, cluster).get(SHARED, '')}"


def deployed_files(api: Api, cluster: str) -> dict[str, str]:
    """The files with users and passwords that servers and Sentinels read at their start; none before the first deploy."""
    files = files_in(api.get("Secret", cluster) or {})
    if SHARED in files:
        return files
    # It is missing, or somebody else's. A Role need not name a Secret that is not in use.
    other = if_allowed(partial(api.get, "Secret", servers_secret(cluster, name_taken=True)))
    return files_in(other or {})


def files_in(secret: Object) -> dict[str, str]:
    """The values of a Secret as text, by key."""
    fields = secret.get("data") or {}
    return {name: b64decode(content).decode(errors="replace") for name, content in fields.items()}


def is_name_taken(api: Api, cluster: str) -> bool:
    """See `KubernetesSpec.name_taken`. A deployment keeps its Secret, also if that of the others comes or goes."""
    usual = api.get("Secret", cluster)
    if SHARED in ((usual or {}).get("data") or {}):
        return False
    other_name = servers_secret(cluster, name_taken=True)
    if if_allowed(partial(api.get, "Secret", other_name)) is not None:
        return True
    for stateful_set in read_objects(api, "StatefulSet", cluster):  # ours may have been deleted
        for volume in stateful_set["spec"]["template"]["spec"].get("volumes", ()):
            if volume["name"] == "secret":
                return bool(volume["secret"]["secretName"] == other_name)
    return usual is not None


def protect_objects(api: Api, cluster: str, *kinds: str) -> None:
    """Protect a cluster's objects of these kinds from pruning."""
    for kind in kinds:
        for found in read_objects(api, kind, cluster):
            if annotations := missing_protection(found):
                api.mark(kind, found["metadata"]["name"], annotations=annotations)
