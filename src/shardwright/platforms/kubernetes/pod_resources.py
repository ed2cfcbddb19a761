"""Judges the limits and requests that pods really have. Pure.

A LimitRange, a webhook or a patch may set what the spec lacks.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

from shardwright.errors import EditError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.wording import count
from shardwright.platforms.kubernetes.coming_restarts import Reason, Restarts, restart_reason
from shardwright.platforms.kubernetes.memory_change import lower_limit, maxmemory_of, oversized_settings
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import Object, PodState, memory_limit, server_container
from shardwright.server.fork_memory import Limit, MemoryRoom, fork_findings, members
from shardwright.spec.memory_room import fitting_maxmemory, most
from shardwright.spec.model import ClusterSpec
from shardwright.spec.values.quantity import bytes_of_quantity


def refuse_low_default(spec: ClusterSpec, limit_ranges: Iterable[Object], template: Object) -> None:
    """Refuse a default limit of the namespace that is too low for new pods of this template.

    Raises:
        PlanError: ``pod-memory-low``.
    """
    for found in limit_ranges:
        defaults = (one.get("default") or {} for one in found["spec"]["limits"] if one["type"] == "Container")
        limit = next((bytes_of_quantity(one["memory"]) for one in defaults if "memory" in one), 0)
        if _too_low(spec, limit) and not memory_limit(server_container(template)):  # a patch may set one
            text = _shortage(spec, f"LimitRange {found['metadata']['name']} gives each server", limit)
            raise EditError("pod-memory-low", text, hint=_remedy(spec, limit))


def require_room(spec: ClusterSpec, pods: Iterable[PodState]) -> None:
    """Refuse a `maxmemory` that does not fit these pods, which keep their limits.

    Raises:
        PlanError: ``pod-memory-low``.
    """
    for pod in pods:
        if _too_low(spec, pod.memory) and not pod.leaving:
            text = _shortage(spec, f"the server of {pod.name} has", pod.memory)
            raise EditError("pod-memory-low", text, hint=_remedy(spec, pod.memory))


def resized_pods(
    spec: ClusterSpec, pods: Iterable[PodState], revisions: Mapping[str, str], coming: Restarts
) -> tuple[PodState, ...]:
    """The pods that a deploy replaces, and whose limit matters until then. `coming`: see `coming_restarts`."""
    differing = [pod for pod in pods if oversized_settings(spec, pod) or lower_limit(spec, pod)]
    return tuple(pod for pod in differing if restart_reason(pod, revisions, coming) is Reason.OLD_TEMPLATE)


def memory_findings(spec: ClusterSpec, pods: Collection[PodState]) -> Iterator[Finding]:
    """Limits that the data may outgrow, and containers that the kernel has killed for lack of memory."""
    for limit in sorted({pod.memory for pod in pods} - {0, pods_of(spec).memory}):  # `load` has judged the spec's own
        names = [pod.name for pod in pods if pod.memory == limit]
        who = f"the server of each of {', '.join(names)} has"
        if _too_low(spec, limit):
            yield Finding("pod-memory-low", Severity.ERROR, names[0], _shortage(spec, who, limit), _remedy(spec, limit))
        elif maxmemory_of(spec) * 100 > limit * most(saves=spec.persistence.uses_disk):
            text = _shortage(spec, who, limit)
            yield Finding("pod-memory-low", Severity.WARNING, names[0], text, _remedy(spec, limit))
        elif not maxmemory_of(spec):
            text = f"{who} a limit of {limit:,} bytes that cluster.yml does not set, and no maxmemory"
            yield Finding("pod-memory-low", Severity.WARNING, names[0], text, _remedy(spec, limit))
    for pod in pods:
        for container, time in pod.oom_kills:
            text = f"pod {pod.name}: its {container} ran out of memory at {time} (OOMKilled), and was restarted"
            hint = "raise its memory limit in cluster.yml; for a server, you can also lower settings.maxmemory"
            yield Finding("pod-oom-killed", Severity.WARNING, pod.name, text, hint)


def pod_fork_findings(report: Report, pods: Mapping[str, PodState]) -> Iterator[Finding]:
    """Servers whose container has no room for a fork. Of a pod without a limit, nothing is known."""
    rooms = {}
    for server in members(report):
        if limit := pods[server.node].memory if server.node in pods else 0:
            rooms[server.node] = (MemoryRoom(Limit.POD, limit, max(0, limit - max(server.memory, server.resident))),)
    return fork_findings(report, rooms)


def _too_low(spec: ClusterSpec, limit: int) -> bool:
    """Whether the kernel would kill a server before it is full."""
    return 0 < limit < maxmemory_of(spec)


def _shortage(spec: ClusterSpec, who: str, limit: int) -> str:
    share, maxmemory = most(saves=spec.persistence.uses_disk), maxmemory_of(spec)
    return f"{who} a limit of {limit:,} bytes, and maxmemory is {maxmemory:,}; wanted at most {share} % of the limit"


def _remedy(spec: ClusterSpec, limit: int) -> str:
    if limit < pods_of(spec).memory:
        return (
            f"shardwright deploy {ENVIRONMENT}  replaces old pods; if new ones get this limit, too, a webhook sets it"
        )
    fitting = fitting_maxmemory(limit, 1, saves=spec.persistence.uses_disk)
    return "set kubernetes.resources.limits.memory" + (f", or write settings.maxmemory: {fitting}" if fitting else "")


def request_findings(pods: Iterable[PodState]) -> Iterator[Finding]:
    """One warning for all servers without requests. A default would keep a restarted pod Pending on a full node."""
    lacking = [pod for pod in pods if pod.unrequested]
    if not lacking:
        return
    text = (
        f"{count(len(lacking), 'server requests', 'servers request')} no {' and no '.join(lacking[0].unrequested)} "
        "(kubernetes.resources): a busy node starves or evicts such pods first"
    )
    hint = "set kubernetes.resources.requests, such as {cpu: 500m, memory: 2Gi}, if the nodes have that much room"
    yield Finding("pod-no-requests", Severity.WARNING, lacking[0].name, text, hint)
