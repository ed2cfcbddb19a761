"""`refresh_files`: makes the kubelets update the ConfigMap and the Secrets in running pods now, and waits for that.

By themselves, they take up to a minute. Meanwhile, a restarted server would have the old users, and a primary could
not log in for its handover. A kubelet updates the files at once if anything changes in the pod, such as an annotation.

Kubernetes does not tell when that is done, so each pod is asked for a checksum. Only then does the annotation name the
versions of the objects. So the next run finds the pods that an interrupted run has left.
"""

from __future__ import annotations

import hashlib
from base64 import b64decode
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import NamedTuple
from uuid import uuid4

from shardwright.errors import ApplyError
from shardwright.model.progress import Progress
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import SECONDS, Api, Object
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.pods.stale_containers import data_written
from shardwright.platforms.kubernetes.pods import pod_state, server_container
from shardwright.ports import Clock
from shardwright.waiting import Wait

LIMIT = 150.0
"""Time limit in seconds. Most kubelets take one, but some are set up to keep old objects for a minute."""
_ANNOTATION = "shardwright/files"
_CHECKSUM = ("sh", "-c", 'cat "$@" | sha256sum', "sh")
Output = Callable[[str, Sequence[str], float], bytes]
"""See `PodStreams.output`."""


class _Files(NamedTuple):
    """The files that a pod should have, by path, and the versions of their objects."""

    pod: str
    versions: str
    contents: Mapping[str, bytes]


def refresh_files(
    api: Api,
    clock: Clock,
    cluster: str,
    output: Output,
    progress: Progress,
    skipped: Collection[str] = (),
    doubted: Collection[str] = (),
) -> dict[str, str]:
    """Refresh the running pods that are older than their configuration or `doubted`, except the `skipped` ones.

    Returns their names, each with the reason why the pod could not be asked; empty if it has confirmed its files.

    Raises:
        ShardwrightError: ``pod-files-old``, or the API server rejects a request.
    """
    wait = Wait(clock, LIMIT, pause=0.3, progress=progress, phase="files")
    done: dict[str, str] = {}

    def confirm(files: _Files) -> None:
        try:
            if not _has(files, output):
                return
            done[files.pod] = ""
        except OSError as error:
            done[files.pod] = str(error)
        api.mark("Pod", files.pod, annotations={_ANNOTATION: files.versions})

    late: list[_Files] = []
    for _ in wait:
        if late:  # the last round has annotated these pods
            api.run_parallel(confirm, late)
            wait.pause = min(2 * wait.pause, 5.0)
        late = [
            files for files in _doubtful(api, cluster, doubted) if files.pod not in done and files.pod not in skipped
        ]
        if not late:
            return done
        names = [files.pod for files in late]
        if wait.waited >= LIMIT:  # no pod is annotated after the last look
            break
        wait.tell(f"the kubelet of {names[0]}", len(done), len(done) + len(late))
        # In each round, because a kubelet may hear of the annotation before it hears of the changed object.
        api.run_parallel(lambda pod: api.mark("Pod", pod, annotations={_ANNOTATION: uuid4().hex}), names)
    text = f"the kubelets have not updated the configuration files of {', '.join(names)} within {LIMIT:.0f} s"
    hint = f"kubectl describe pod -n {api.namespace} {names[0]}; then deploy again: it continues from here"
    raise ApplyError("pod-files-old", text, hint=hint)


def unconfirmed_files(refreshed: Mapping[str, str]) -> Iterator[Finding]:
    """A warning if `refresh_files` could not ask some pods."""
    if names := sorted(name for name, why in refreshed.items() if why):
        text = f"nothing proves that {', '.join(names)} have the new configuration files yet: {refreshed[names[0]]}"
        hint = "wait two minutes before you restart pods or retire a password"
        yield Finding("pod-files-unknown", Severity.WARNING, names[0], text, hint)


def _has(files: _Files, output: Output) -> bool:
    said = output(files.pod, (*_CHECKSUM, *files.contents), SECONDS)
    if not said:
        raise OSError("sha256sum did not run in the pod")
    return said.startswith(hashlib.sha256(b"".join(files.contents.values())).hexdigest().encode())


def _doubtful(api: Api, cluster: str, doubted: Collection[str]) -> Iterator[_Files]:
    """The files of each pod that may have old ones. All times are from the clock of the API server."""
    pods, maps, secrets = api.run_parallel(
        lambda kind: read_objects(api, kind, cluster), ("Pod", "ConfigMap", "Secret")
    )
    for pod in pods:
        state, mounted = pod_state(pod), [*_mounted(pod, maps, secrets)]
        versions = ",".join(one["metadata"]["resourceVersion"] for one, _ in mounted)
        if not state.running or state.leaving or pod["metadata"].get("annotations", {}).get(_ANNOTATION) == versions:
            continue
        if state.name in doubted or any(data_written(one) > state.created for one, _ in mounted):
            yield _Files(state.name, versions, {path: data for _, files in mounted for path, data in files.items()})


def _mounted(
    pod: Object, maps: Sequence[Object], secrets: Sequence[Object]
) -> Iterator[tuple[Object, dict[str, bytes]]]:
    """Each of these objects that the server's container has mounted, with its files by path."""
    volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes", ())}
    for mount in server_container(pod).get("volumeMounts", ()):
        volume, at = volumes[mount["name"]], mount["mountPath"]
        for one in maps:
            if one["metadata"]["name"] == volume.get("configMap", {}).get("name"):
                yield one, {f"{at}/{name}": text.encode() for name, text in one.get("data", {}).items()}
        for one in secrets:
            if one["metadata"]["name"] == volume.get("secret", {}).get("secretName"):
                yield one, {f"{at}/{name}": b64decode(text) for name, text in one.get("data", {}).items()}
