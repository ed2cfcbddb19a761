"""What is wrong with the pods of a cluster, in the words of Kubernetes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

from shardwright.errors import PlanError
from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.placement import PlaceForecast
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.failures.lost_nodes import lost_nodes
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait, read_pods, read_revisions
from shardwright.platforms.kubernetes.lost_members import taint_command
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import PodState, remedy
from shardwright.spec.model import ClusterSpec

_DEPLOY = f"shardwright deploy {ENVIRONMENT}"


def failing_pods(api: Api, wait: PodWait, cluster: str, names: Collection[str]) -> Iterator[Finding]:
    """A finding for each of the named pods that does not run, or whose node does not answer."""
    pods, lost = read_pods(api, cluster), lost_nodes(api)
    reasons = wait.why_not_running(names, pods)
    for name in names:
        pod, (reason, words) = pods.get(name), reasons.get(name, ("", ""))
        if pod is not None and pod.node in lost:
            text = f"its node {pod.node} {lost[pod.node].state}"
            hint = f"{_DEPLOY}  replaces it"
            if not lost[pod.node].out_of_service:
                hint = f"wait for the node; or turn it off, then:  {taint_command(pod.node)}  and:  {_DEPLOY}"
        elif pod is None and not reason:
            text, hint = "it does not exist", f"{_DEPLOY}  creates it"
        elif name in reasons:
            text, hint = f"{reason or 'starting'}: {words or 'no details'}", remedy(reason, words, api.namespace, name)
        else:
            continue
        yield Finding("pod-down", Severity.ERROR, name, f"pod {name}: {text}", hint)


def node_drift(nodes: Iterable[PlaceForecast]) -> Iterator[Drift]:
    """What the prepared nodes have lost, and what would make a deploy refuse them."""
    for node in nodes:
        found = [(f"a deploy would {change}", Fix.DEPLOY, _DEPLOY) for change in node.changes]
        found += [(error.message, Fix.PERSON, error.hint) for error in node.refusals]
        yield from (Drift("drift-node", Truth.KERNEL, node.place, "node", "prepared", *one) for one in found)


def pod_drift(api: Api, spec: ClusterSpec, failing: Iterable[Finding]) -> Iterator[Drift]:
    """Pods that fail, and pods that a deploy would restart. Kubernetes itself leaves outdated pods alone."""
    for one in failing:
        yield Drift(one.code, Truth.SERVICE, one.subject, "pod", "running", one.message, Fix.PERSON, one.hint)
    image, revisions = pods_of(spec).image, read_revisions(api, spec.name)
    hint = f"{_DEPLOY}  restarts it, if that is safe"
    for name, pod in read_pods(api, spec.name).items():
        if pod.shard and not pod.has_image(image):
            yield Drift("drift-restart", Truth.ENGINE, name, "image", image, pod.image, Fix.RESTART, hint)
        elif (newest := revisions.get(pod.shard, pod.revision)) != pod.revision:
            yield Drift("drift-restart", Truth.SERVICE, name, "pod template", newest, pod.revision, Fix.RESTART, hint)


def silent_pods(names: Iterable[str], pods: Mapping[str, PodState]) -> list[str]:
    """Those of `names` whose servers have not started, or are ending."""
    return [name for name in names if name not in pods or not pods[name].answers]


def data_not_reached(names: Iterable[str], pods: Mapping[str, PodState], wait: PodWait) -> PlanError | None:
    """The refusal to give up a shard while one of these pods is silent; None if all of them answer.

    The servers would take the shard for lost. That happens when a sync deletes its pods before a deploy has emptied them.
    """
    silent = silent_pods(names, pods)
    if not silent:
        return None
    reasons, lines = wait.why_not_running(silent, pods), []
    for name in silent:
        why = ": ".join(filter(None, reasons.get(name, ()))) or ("is starting" if name in pods else "does not exist")
        lines.append(f"\n- data-{name}: its pod: {why}")
    text = f"no running server has the data of a shard, but these claims may have it:{''.join(lines)}"
    hint = "make their pods run, and deploy again; for a pod that nothing creates, put replicas back in cluster.yml"
    return PlanError("data-not-reached", text, hint=hint)
