"""Warns of servers without requests. There is no default: on a full node, it would keep a restarted pod Pending. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count
from shardwright.platforms.kubernetes.pods import PodState


def request_findings(pods: Iterable[PodState]) -> Iterator[Finding]:
    """One warning for all. It judges the pods, because a LimitRange or a patch may add what the spec lacks."""
    lacking = [pod for pod in pods if pod.unrequested]
    if not lacking:
        return
    text = (
        f"{count(len(lacking), 'server requests', 'servers request')} no {' and no '.join(lacking[0].unrequested)} "
        "(kubernetes.resources): a busy node starves or evicts such pods first"
    )
    hint = "set kubernetes.resources.requests, such as {cpu: 500m, memory: 2Gi}, if the nodes have that much room"
    yield Finding("pod-no-requests", Severity.WARNING, lacking[0].name, text, hint)
