"""`Outages`: decides which members have stayed down, and so end a proof. Pure.

Each member has its own time, which only its recovery resets. So a pod that keeps crashing stays down.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from shardwright.app.reconcile.schedule import COPYING
from shardwright.model.masking import masked
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.pods import PodState

GRACE = 15.0
"""Seconds for which a member may be down, as in a restart. To see it and to fail three probes takes up to 10 s more."""
GONE = "pods-missing"
LONGEST_WORDS = 200


class Outages:
    """Since when each member has been down, by the monotonic clock."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}

    def lasting(self, now: float, faults: Sequence[Finding]) -> tuple[Finding, ...]:
        """Note the faults of this moment. Returns those of the members that have stayed down."""
        self._since = {fault.subject: self._since.get(fault.subject, now) for fault in faults}
        return tuple(fault for fault in faults if fault.code == GONE or now - self._since[fault.subject] >= GRACE)

    def keep_only(self, names: Collection[str]) -> None:
        """Note that all other members are up."""
        self._since = {name: since for name, since in self._since.items() if name in names}


def faults_of(
    names: Sequence[str],
    pods: Mapping[str, PodState],
    roles: Mapping[str, str],
    namespace: str,
    refusing: Collection[str] = (),
) -> tuple[Finding, ...]:
    """A finding for each of the named members that is down now. `roles` are those of `Member`.

    The members in `refusing` reject our login. They tell no role, but they answer, so only their pods are judged.
    """
    if not pods.keys() & names:
        hint = f"kubectl get statefulsets -n {namespace}"
        return tuple(Finding("pods-missing", Severity.ERROR, name, "there is no such pod", hint) for name in names)
    faults = []
    for name in names:
        if fault := _fault(name, pods.get(name), roles.get(name, ""), refuses_login=name in refusing):
            described = f"pod {name}" if name in pods else f"statefulset {name.rpartition('-')[0]}"
            faults.append(replace(fault, hint=f"kubectl describe -n {namespace} {described}"))
    return tuple(faults)


def _fault(name: str, pod: PodState | None, role: str, *, refuses_login: bool) -> Finding | None:
    if pod is None:
        return Finding("pod-down", Severity.ERROR, name, "there is no such pod")
    if pod.leaving:
        return Finding("pod-down", Severity.ERROR, name, "it is being deleted")
    process = "its Sentinel" if pod.serverless else "its server"
    if not pod.running:
        return Finding("pod-down", Severity.ERROR, name, _joined((f"{process} does not run", pod.reason, pod.words)))
    if not role and not refuses_login:  # Kubernetes needs most of a minute to notice a dead node
        return Finding("server-unreachable", Severity.ERROR, name, f"{process} on node {pod.node} does not answer")
    if role == COPYING:
        return Finding("replica-link-down", Severity.ERROR, name, "it has no link to its primary")
    if not pod.ready:
        return Finding("pod-not-ready", Severity.ERROR, name, _joined(("it is not Ready", *map(str, pod.stopped))))
    return None


def _joined(parts: Iterable[str]) -> str:
    """One line. Of a long part, such as a log, it keeps the end."""
    lines = (" ".join(masked(part).split()) for part in parts if part)
    return ": ".join(line if len(line) <= LONGEST_WORDS else f"...{line[-LONGEST_WORDS:]}" for line in lines)
