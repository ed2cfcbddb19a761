"""The pods that a run may skip, and the annotations that tell what runs have done to pods.

`RESTARTING` is on a StatefulSet from the restart of a pod until a run sees that pod Ready. Such a pod is never skipped:
a bad image would otherwise take down one more pod with each deploy. `SKIPPED` names the node on which a skipped pod may
still run. It outlives that pod: a kubelet that has just come back gives the next one the old Secret, from its cache.
`RENEWED` names the revision with which a pod was made again for a stopped sidecar. It stays, also after a proof: a sidecar
may end again and again.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from shardwright.errors import ApplyError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait
from shardwright.platforms.kubernetes.pods import PodState

RESTARTING, SKIPPED, RENEWED = "shardwright/restarting-", "shardwright/skipped-", "shardwright/renewed-"
"""The ordinal of the pod follows."""


@dataclass(frozen=True, slots=True)
class Skips:
    """The pods that a run goes on without.

    Attributes:
        names: gives them.
        decide_again: looks again which pods those are.
        first_ids: the ID of each pod when the run first found it down, by name.
        obstacles: why the consent does not cover a pod that is down, by name.
    """

    names: Callable[[], Collection[str]] = tuple
    decide_again: Callable[[], object] = tuple
    first_ids: dict[str, str] = field(default_factory=dict)
    obstacles: dict[str, str] = field(default_factory=dict)

    def living(self, names: Iterable[str]) -> list[str]:
        """Those of `names` that are not skipped."""
        skipped = self.names()
        return [name for name in names if name not in skipped]

    def skip_or_raise(self, error: ApplyError, awaited: Collection[str]) -> None:
        """Raise the error of a wait, unless pods are skipped now. One in a crash loop may have run at the first look."""
        self.decide_again()
        if self.obstacles:
            raise error.amended(hint=f"{error.hint}. {min(self.obstacles.values())}") from None
        if {*self.names()}.isdisjoint(awaited):
            raise error


def troubled_pods(
    wait: PodWait, names: Iterable[str], pods: Mapping[str, PodState], lost_nodes: Collection[str]
) -> dict[str, str]:
    """Why these pods may be down, by name. Leaves out those that are Ready, or are only starting."""
    unready = [name for name in names if name not in pods or not pods[name].ready or pods[name].node in lost_nodes]
    reasons = wait.why_not_running(unready, pods)
    troubles = {}
    for name in unready:
        pod, (reason, _) = pods.get(name), reasons.get(name, ("", ""))
        if pod is not None and pod.node in lost_nodes:
            troubles[name] = f"its node {pod.node} is lost"
        elif reason:
            troubles[name] = reason
        elif pod is not None and pod.answers:  # all that shows of a dead node without the right to read nodes
            troubles[name] = "it is not Ready"
    return troubles


def mark_restarting(api: Api, names: Iterable[str]) -> None:
    """Call this before these pods are deleted."""
    for name in names:
        _mark(api, RESTARTING, name, "true")


def unfinished_restarts(api: Api, cluster: str) -> set[str]:
    """The pods that a run has restarted, and that none has seen Ready since."""
    return {*_marks(read_objects(api, "StatefulSet", cluster), RESTARTING)}


def mark_renewed(api: Api, name: str, revision: str) -> None:
    """Call this before a pod with a stopped sidecar is deleted. `revision` is that of the next pod."""
    _mark(api, RENEWED, name, revision)


def left_to_kubelet(api: Api, cluster: str, pods: Iterable[PodState]) -> set[str]:
    """Those of these pods for which a stopped sidecar is no reason to restart: a new pod has not helped."""
    stopped = [pod for pod in pods if pod.stopped]
    sets = read_objects(api, "StatefulSet", cluster) if stopped else ()
    restarting, renewed_with = _marks(sets, RESTARTING), _marks(sets, RENEWED)
    return {pod.name for pod in stopped if pod.name in restarting or renewed_with.get(pod.name) == pod.revision}


def remove_old_marks(api: Api, cluster: str, ready: Iterable[PodState]) -> None:
    """These pods have survived their restart, and some may have left the node on which they were skipped."""
    sets = read_objects(api, "StatefulSet", cluster)
    restarting, skipped_on = _marks(sets, RESTARTING), _marks(sets, SKIPPED)
    for pod in ready:
        if pod.name in restarting:
            _mark(api, RESTARTING, pod.name, None)
        if skipped_on.get(pod.name, pod.node) != pod.node:
            unmark_skipped(api, pod.name)


def unfinished_restart_text(namespace: str, name: str) -> str:
    """Why this pod is not skipped, and what to do."""
    return f"{name} is not skipped: it has been down since a run restarted it, and {same_fate_text(namespace, name)}"


def same_fate_text(namespace: str, name: str) -> str:
    """Why one of the `unfinished_restarts` holds up other restarts, and what to do."""
    stateful_set, _, ordinal = name.rpartition("-")
    return (
        "the next pod could fail in the same way. Undo that change; or, if it is not the cause:  "
        f"kubectl annotate -n {namespace} statefulset {stateful_set} {RESTARTING}{ordinal}-"
    )


def mark_skipped(api: Api, pods: Iterable[PodState]) -> None:
    """Mark those of these pods whose server may still run."""
    for pod in pods:
        if pod.running:
            _mark(api, SKIPPED, pod.name, pod.node)


def unmark_skipped(api: Api, name: str) -> None:
    """Note that this pod has been caught up."""
    _mark(api, SKIPPED, name, None)


def pods_behind(api: Api, cluster: str, pods: Iterable[PodState]) -> list[PodState]:
    """Those of these pods that are on the node where a deploy has skipped them."""
    skipped_on = _marks(read_objects(api, "StatefulSet", cluster), SKIPPED)
    return [pod for pod in pods if skipped_on.get(pod.name) == pod.node]


def behind_findings(pods: Iterable[PodState], namespace: str) -> Iterator[Finding]:
    """A warning for each of the `pods_behind`."""
    for pod in pods:
        text = f"{pod.name} is behind: it has missed a deploy, and may still accept passwords that are retired"
        hint = (
            f"shardwright deploy {ENVIRONMENT}  restarts it, if its shard can do without it. "
            f"Otherwise:  kubectl delete pod -n {namespace} {pod.name}"
        )
        yield Finding("member-behind", Severity.WARNING, pod.name, text, hint)


def _mark(api: Api, prefix: str, pod: str, value: str | None) -> None:
    stateful_set, _, ordinal = pod.rpartition("-")
    api.mark("StatefulSet", stateful_set, annotations={prefix + ordinal: value})


def _marks(stateful_sets: Iterable[Object], prefix: str) -> dict[str, str]:
    """The values of one kind of annotation, by the name of the pod."""
    values = {}
    for stateful_set in stateful_sets:
        meta = stateful_set["metadata"]
        for key, value in (meta.get("annotations") or {}).items():
            if key.startswith(prefix):
                values[f"{meta['name']}-{key.removeprefix(prefix)}"] = value
    return values
