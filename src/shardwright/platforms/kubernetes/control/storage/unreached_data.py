"""Finds data that is in a claim while no server answers for it. The servers would take its shard for lost.

That happens when a sync deletes the pods of a shard before a deploy has emptied them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from shardwright.errors import PlanError
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait
from shardwright.platforms.kubernetes.pods import PodState


def silent_pods(names: Iterable[str], pods: Mapping[str, PodState]) -> list[str]:
    """Those of `names` whose servers have not started, or are ending."""
    return [name for name in names if name not in pods or not pods[name].answers]


def data_not_reached(names: Iterable[str], pods: Mapping[str, PodState], wait: PodWait) -> PlanError | None:
    """The refusal to give up a shard while one of these pods is silent; None if all of them answer."""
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
