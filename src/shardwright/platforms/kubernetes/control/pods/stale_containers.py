"""Finds pods that must restart for a container beside their server.

Sentinels read their certificate only at the start, and sidecars their scripts. The usual checksum in the pod's template
would publish a hash of passwords. So this compares times, all from the clock of the API server.

Times can't tell that an edit was undone. So before the sidecars' scripts change, each pod that runs with them gets a note.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Collection, Iterable, Iterator, Mapping

from shardwright.errors import about
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.process import Needs
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.coming_restarts import NewService, Reason, concerns
from shardwright.platforms.kubernetes.containers import SIDECAR_PASSWORD, sidecar_secret
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.own_objects import files_in, read_objects
from shardwright.platforms.kubernetes.manifests import tls_secret
from shardwright.platforms.kubernetes.pod_names import declared_names
from shardwright.platforms.kubernetes.pods import PodState, container_statuses
from shardwright.spec.model import ClusterSpec

_SAME_DATA = "shardwright/same-data"
"""An annotation with two times: of an apply that has left the data alone, and of the last write of the data."""
_SCRIPTS = "shardwright/scripts"
"""An annotation of a pod: see `_scripts_note`."""


def stale_containers(
    api: Api,
    spec: ClusterSpec,
    needs: Needs,
    own: Collection[str],
    pods: Iterable[PodState],
    had_new_pod: Collection[str] = (),
    wanted_scripts: Mapping[str, str] | None = None,
) -> dict[str, str]:
    """Why pods must restart, by name. Leaves out those that need not.

    `own` has the names of our containers. A restart is not our remedy for containers that others have added. For
    one of ours that has stopped, a pod is replaced once. If it `had_new_pod`, the kubelet keeps trying, and the server
    runs on. For `wanted_scripts`, see `pods_with_scripts`.
    """
    changes = [*_changes(api, spec, needs)]
    missed = {pod: [why for time, why in changes if time > pod.created and concerns(why, pod)] for pod in pods}
    with_scripts: Collection[str] = ()
    if any(Reason.NEW_SCRIPTS in causes for causes in missed.values()):
        with_scripts = pods_with_scripts(api, spec.name, wanted_scripts)
    found = {}
    for pod, causes in missed.items():
        reasons = [str(why) for why in causes if why is not Reason.NEW_SCRIPTS or pod.name not in with_scripts]
        if pod.name not in had_new_pod:
            reasons += [str(one) for one in pod.stopped if one.name in own]
        if reasons:
            found[pod.name] = reasons[0]
    return found


def note_scripts(api: Api, cluster: str, secret: Object) -> None:
    """Call this before the Secret of the sidecars changes. It marks the pods that have started with its present data."""
    written, scripts = data_written(secret), _scripts_of(secret)
    notes = {}
    for pod in read_objects(api, "Pod", cluster):
        if pod["metadata"]["creationTimestamp"] >= written and (note := _scripts_note(pod, secret, scripts)):
            notes[pod["metadata"]["name"]] = note
    api.run_parallel(lambda name: api.mark("Pod", name, annotations={_SCRIPTS: notes[name]}), notes)


def pods_with_scripts(api: Api, cluster: str, wanted: Mapping[str, str] | None) -> set[str]:
    """The pods whose note says that their sidecars run the `wanted` scripts; if that is None, those of the Secret."""
    if (secret := api.get("Secret", sidecar_secret(cluster))) is None:
        return set()
    names = set()
    for pod in read_objects(api, "Pod", cluster):
        note = (pod["metadata"].get("annotations") or {}).get(_SCRIPTS)
        if note == _scripts_note(pod, secret, _scripts_of(secret) if wanted is None else wanted):
            names.add(pod["metadata"]["name"])
    return names


def _scripts_of(secret: Object) -> dict[str, str]:
    return {name: text for name, text in files_in(secret).items() if name != SIDECAR_PASSWORD}


def _scripts_note(pod: Object, secret: Object, scripts: Mapping[str, str]) -> str:
    """A digest of the scripts, and of the containers that run them; empty if there are none, or one does not run.

    A container that starts again reads its script again, and has another ID. With the random ID of the Secret in it,
    the digest lets no reader of pods try out passwords.
    """
    sidecars = [one for one in container_statuses(pod) if f"{one['name']}.conf" in scripts]
    if not sidecars or not all("running" in (one.get("state") or {}) for one in sidecars):
        return ""
    facts = (secret["metadata"]["uid"], sorted(scripts.items()), sorted(one.get("containerID", "") for one in sidecars))
    return hashlib.sha256(json.dumps(facts).encode()).hexdigest()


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
        if meta["name"] in declared_names(spec):  # haproxy does not look up surplus pods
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
