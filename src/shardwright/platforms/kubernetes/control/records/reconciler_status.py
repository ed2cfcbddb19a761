"""The ConfigMap ``NAME-status``: what the reconciler of a cluster reports and remembers. People pause it there.

It is no custom resource, because that would need rights beyond the namespace. It lacks the labels of the cluster's
objects: a removal keeps it, and so do Helm and Argo CD.
"""

from __future__ import annotations

import http.client
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum

from shardwright.adapters import run_metadata
from shardwright.errors import PlanError
from shardwright.model.input_limits import is_count
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import MANAGER, Api, Object, Status
from shardwright.report.output import shown, shown_values

FORMAT = "1"
PAUSED = "shardwright/paused"
IMAGES = "shardwright/images"
"""See `kept_images`."""
_BY_REMOVAL = "removed"
"""The value of `PAUSED` after a removal. That pause ends with the release."""
_WHO_AM_I = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
STATUS_OF, _PHASE = "shardwright/status-of", "shardwright/phase"
_LONGEST_EVENT = 1_000


class ReconcilePhase(StrEnum):
    """`BLOCKED`: a person has to decide or correct something. `FAILED`: a deploy failed, and is tried again.

    `DEGRADED`: a member of a proved cluster has stayed down, and no deploy has ended since; or the last deploy
    has skipped members that are down.
    """

    RUNNING = "Running"
    PROVED = "Proved"
    DEGRADED = "Degraded"
    BLOCKED = "Blocked"
    FAILED = "Failed"
    PAUSED = "Paused"
    STOPPED = "Stopped"


@dataclass(frozen=True, slots=True)
class ReconcilerStatus:
    """The ConfigMap as a value.

    Attributes:
        name: its name.
        uid: its ID. One that is made again has another.
        paused: whether somebody has paused the reconciler.
        phase: a value of `ReconcilePhase`; empty before the first deploy.
        problem: the code of the last error or failed check.
        proved: the version of the spec that was last proved.
        volumes: the PersistentVolumes at the last proof.
        tokens_used: how many deploys have used up consents.
        of_chart: whether the chart has installed the last reconciler.
        spec: the version of the spec that the last deploy began with.
        account: the ID of the ServiceAccount of the chart's last reconciler. It lasts from install to uninstall.
        removed: whether a removal has paused the reconciler.
    """

    name: str
    uid: str
    paused: bool
    phase: str
    problem: str
    proved: str
    volumes: frozenset[str]
    tokens_used: int
    of_chart: bool = False
    spec: str = ""
    account: str = ""
    removed: bool = False

    @property
    def active(self) -> bool:
        """Whether a reconciler will run deploys, as far as is known. One that was killed could not say otherwise."""
        return not self.paused and self.phase != ReconcilePhase.STOPPED


def status_name(cluster: str) -> str:
    """The name of the ConfigMap."""
    return f"{cluster}-status"


def pause_command(api: Api, cluster: str, *, paused: bool) -> str:
    """The command that pauses the reconciler, or resumes it."""
    change = "=true" if paused else "-"
    return f"kubectl annotate -n {api.namespace} configmap {status_name(cluster)} {PAUSED}{change}"


def read_status(api: Api, cluster: str) -> ReconcilerStatus | None:
    """Read the status; None if the cluster never had a reconciler."""
    found = api.get("ConfigMap", status_name(cluster))
    if found is None or (found["metadata"].get("labels") or {}).get(STATUS_OF) != cluster:
        return None
    return _status(found)


def read_fields(api: Api, cluster: str) -> Mapping[str, str]:
    """Read all keys of the status as they are written."""
    return dict((api.get("ConfigMap", status_name(cluster)) or {}).get("data") or {})


def require_status(api: Api, cluster: str) -> ReconcilerStatus:
    """Read the status, and create it if it is missing.

    Raises:
        ShardwrightError: ``object-of-another``, or the API server rejects a request.
    """
    if (status := read_status(api, cluster)) is not None:
        return status
    name = status_name(cluster)
    create(api, "ConfigMap", {"metadata": {"name": name, "labels": {STATUS_OF: cluster}}, "data": {"format": FORMAT}})
    if (status := read_status(api, cluster)) is not None:
        return status
    text = f"ConfigMap {name} exists already, and somebody else created it"
    raise PlanError("object-of-another", text, hint="give your cluster another name in cluster.yml")


def write_status(api: Api, cluster: str, fields: Mapping[str, str]) -> None:
    """Change these keys, and keep the others."""
    labels = {_PHASE: fields["phase"]} if "phase" in fields else {}
    api.patch("ConfigMap", status_name(cluster), {"metadata": {"labels": labels}, "data": shown_values(fields)})


def write_event(api: Api, status: ReconcilerStatus, reason: str, message: str, *, warning: bool) -> None:
    """Add an Event about the status."""
    now = run_metadata.started(run_metadata.now())
    about = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "namespace": api.namespace,
        "name": status.name,
        "uid": status.uid,
    }
    event = {
        "metadata": {"generateName": f"{status.name}."},
        "involvedObject": about,
        "type": "Warning" if warning else "Normal",
        "reason": reason,
        "message": shown(message)[:_LONGEST_EVENT],
        "source": {"component": MANAGER},
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    }
    create(api, "Event", event)


def create(api: Api, kind: str, fields: Object) -> None:
    """Create an object of the core API, unless one of that name exists."""
    body = json.dumps({"apiVersion": "v1", "kind": kind, **fields})
    api.call("POST", api.path(kind), body, tolerated=(http.client.CONFLICT,))


def reconciler_findings(api: Api, cluster: str) -> Iterator[Finding]:
    """A warning for somebody who deploys by hand while a reconciler is active."""
    if (status := read_status(api, cluster)) is not None and _will_deploy(api, cluster, status):
        text = f"a reconciler manages {cluster}: it undoes whatever differs from its own cluster.yml"
        hint = f"change its cluster.yml; or pause it:  {pause_command(api, cluster, paused=True)}"
        yield Finding("reconciler-active", Severity.WARNING, cluster, text, hint)


def before_removal(api: Api, cluster: str, *, with_data: bool) -> Iterator[str]:
    """Keep a reconciler from deploying the cluster again. Yields notes for the user."""
    if (status := read_status(api, cluster)) is None:
        return
    if status.paused:
        api.mark("ConfigMap", status.name, annotations={PAUSED: _BY_REMOVAL})
    elif _will_deploy(api, cluster, status):
        api.mark("ConfigMap", status.name, annotations={PAUSED: _BY_REMOVAL})
        yield f"The reconciler is paused. To let it deploy again: {pause_command(api, cluster, paused=False)}"
    else:
        write_status(api, cluster, {"phase": ReconcilePhase.STOPPED, "message": "the cluster is removed", "hint": ""})
    if with_data:
        write_status(api, cluster, {"volumes": "", "proved": ""})
        api.mark("ConfigMap", status.name, annotations={IMAGES: None})


def note_chart(api: Api, cluster: str, status: ReconcilerStatus) -> None:
    """Note whether the chart has installed the reconciler that starts now. A new release ends the pause of a removal."""
    of_chart = has_release(api, cluster)
    account = _chart_account(api, cluster) if of_chart else ""
    is_new = not status.of_chart or status.account not in ("", account)
    if status.removed and account and is_new:
        api.mark("ConfigMap", status.name, annotations={PAUSED: None})
    write_status(api, cluster, {"chart": "true" if of_chart else "", "account": account or status.account})


def _chart_account(api: Api, cluster: str) -> str:
    """The ID of the chart's ServiceAccount, if that is who asks. Everybody may ask who they are."""
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    try:
        user = api.send("POST", _WHO_AM_I, json.dumps(review))["status"]["userInfo"]
    except Status:
        return ""
    is_chart = user.get("username") == f"system:serviceaccount:{api.namespace}:{cluster}-reconciler"
    return str(user.get("uid", "")) if is_chart else ""


def _will_deploy(api: Api, cluster: str, status: ReconcilerStatus) -> bool:
    """After `helm uninstall`, a reconciler may have been unable to say that it has stopped."""
    return status.active and (not status.of_chart or has_release(api, cluster))


def has_release(api: Api, cluster: str) -> bool:
    """Whether the chart is installed for this cluster."""
    return bool(api.objects("ConfigMap", f"shardwright/manages={cluster}"))


def _status(found: Object) -> ReconcilerStatus:
    meta, data = found["metadata"], found.get("data") or {}
    used = data.get("tokens-used", "")
    pause = (meta.get("annotations") or {}).get(PAUSED, "false").lower()
    return ReconcilerStatus(
        name=meta["name"],
        uid=meta["uid"],
        paused=pause not in ("false", "no", "off", "0"),
        phase=data.get("phase", ""),
        problem=data.get("code", ""),
        proved=data.get("proved", ""),
        volumes=frozenset(data.get("volumes", "").split()),
        tokens_used=int(used) if is_count(used) else 0,
        of_chart=data.get("chart") == "true",
        spec=data.get("spec", ""),
        account=data.get("account", ""),
        removed=pause == _BY_REMOVAL,
    )
