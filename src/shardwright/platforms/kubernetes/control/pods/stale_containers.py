"""Finds pods that must restart for a container beside their server.

Sentinels read their certificate only at the start, and sidecars their scripts. The usual checksum in the pod's template
would publish a hash of passwords. So this compares times, all from the clock of the API server.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from shardwright.errors import about
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.process import Needs
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.coming_restarts import NewService, Reason, concerns
from shardwright.platforms.kubernetes.containers import sidecar_secret
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.manifests import tls_secret
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.spec.model import ClusterSpec

_SAME_DATA = "shardwright/same-data"
"""An annotation with two times: of an apply that has left the data alone, and of the last write of the data."""


def stale_containers(
    api: Api,
    spec: ClusterSpec,
    needs: Needs,
    own: Collection[str],
    pods: Iterable[PodState],
    had_new_pod: Collection[str] = (),
) -> dict[str, str]:
    """Why pods must restart, by name. Leaves out those that need not.

    `own` has the names of our containers. A restart is not our remedy for containers that others have added. For
    one of ours that has stopped, a pod is replaced once. If it `had_new_pod`, the kubelet keeps trying, and the server
    runs on.
    """
    changes = [*_changes(api, spec, needs)]
    found = {}
    for pod in pods:
        reasons = [str(why) for time, why in changes if time > pod.created and concerns(why, pod)]
        if pod.name not in had_new_pod:
            reasons += [str(one) for one in pod.stopped if one.name in own]
        if reasons:
            found[pod.name] = reasons[0]
    return found


def stopped_sidecars(pods: Iterable[PodState]) -> Iterator[Finding]:
    """A warning for each container that does not run beside a running server."""
    hint = f"fix the reported problem, then run  shardwright deploy {ENVIRONMENT}"
    for pod in pods:
        for one in pod.stopped if pod.running else ():
            yield Finding("sidecar-stopped", Severity.WARNING, pod.name, about(pod.name, str(one)), hint)


def _changes(api: Api, spec: ClusterSpec, needs: Needs) -> Iterator[tuple[str, Reason | NewService]]:
    """The time and kind of the last change to anything that a container reads only at startup."""
    if spec.exporter or spec.haproxy:
        yield data_written(api.get("Secret", sidecar_secret(spec.name))), Reason.NEW_SCRIPTS
    if needs.watchers and spec.tls:
        yield data_written(api.get("Secret", tls_secret(spec))), Reason.NEW_CERTIFICATE
    for service in read_objects(api, "Service", spec.name, "shardwright/shard") if spec.haproxy else ():
        meta = service["metadata"]
        yield meta["creationTimestamp"], NewService(meta["name"])


def data_written(found: Object | None) -> str:
    """When the data of a Secret or ConfigMap was last written, as in RFC 3339; empty if that is unknown."""
    note: str = ((found or {}).get("metadata", {}).get("annotations") or {}).get(_SAME_DATA, "")
    applied, _, written = note.partition(" ")
    last_write = _last_write(found)
    return written if applied == last_write else last_write


def same_data_note(before: Object | None, after: Object) -> dict[str, str]:
    """The annotation with which `data_written` ignores an apply. Kubernetes keeps one time for all fields of a writer."""
    return {_SAME_DATA: f"{_last_write(after)} {data_written(before)}"}


def _last_write(found: Object | None) -> str:
    writers = (found or {}).get("metadata", {}).get("managedFields") or ()
    fields = {"f:data", "f:stringData"}
    return max((str(one.get("time", "")) for one in writers if fields & {*one.get("fieldsV1", ())}), default="")
