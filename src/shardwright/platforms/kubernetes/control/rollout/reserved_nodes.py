"""Keeps a pod that gets a new volume off the nodes that hold the volumes of its shard's stopped members.

The scheduler keeps only pods apart. Two local volumes of a shard on one node would leave one member pending for good.
A StatefulSet can't start all other pods first, so a disk pod holds the place of each.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from typing import Any

from shardwright.model.progress import Progress
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.storage.disk_pods import DiskPods
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.disk_pod import shard_topology_key
from shardwright.platforms.kubernetes.object_changes import ObjectChange
from shardwright.platforms.kubernetes.pod_names import set_of, spread_group
from shardwright.ports import Clock
from shardwright.spec.model import ClusterSpec
from shardwright.spec.text.yaml_lines import load_own
from shardwright.waiting import Wait

LIMIT = 30.0
"""Seconds for the scheduler. The disk pods then end, because they may take the room or the quota that a server needs."""


@dataclass(frozen=True, slots=True)
class NodeReservations:
    """Create pods inside one of its contexts. If a disk pod does not start, its node is not reserved."""

    api: Api
    clock: Clock
    spec: ClusterSpec
    progress: Progress

    def for_changes(self, changes: Iterable[ObjectChange]) -> AbstractContextManager[None]:
        """For the pods of the StatefulSets that these changes create or scale."""
        members: list[str] = []
        templates = {}
        for change in changes:
            manifest = change.manifest
            sets_count = not change.fields or any(field.path == "spec.replicas" for field in change.fields)
            if manifest.kind == "StatefulSet" and sets_count:
                stateful_set = load_own(manifest.text)
                members += [f"{manifest.name}-{n}" for n in range(stateful_set["spec"]["replicas"])]
                templates[manifest.name] = stateful_set["spec"]["template"]
        return self.for_pods(members, members, templates.__getitem__) if members else nullcontext()

    @contextmanager
    def for_pods(
        self, members: Collection[str], starting: Collection[str], template_of: Callable[[str], Mapping[str, Any]]
    ) -> Iterator[None]:
        """For the `starting` pods. `members` are all pods of their StatefulSets; `template_of` takes the name of one."""
        with_volumes = self._with_volumes()
        repelled = repelled_pods(members, starting, with_volumes, self._scheduled()) if with_volumes else {}
        templates = {name: template_of(set_of(name)) for name in repelled}
        repelled = {name: pods for name, pods in repelled.items() if shard_topology_key(templates[name])}
        if not repelled:
            yield
            return

        def at_risk() -> int:
            scheduled = self._scheduled()
            return sum(name not in scheduled and not pods <= scheduled for name, pods in repelled.items())

        disk_pods = DiskPods(self.api, self.clock, self.spec, templates.__getitem__, progress=self.progress)
        try:
            disk_pods.reserve(repelled)
            yield
            Wait(self.clock, LIMIT).still_missing(at_risk)
        finally:
            disk_pods.end()

    def _with_volumes(self) -> set[str]:
        pods = set()
        for name, claim in read_claims(self.api, self.spec).items():
            # A stop may return before a deleted claim is gone.
            if claim["spec"].get("volumeName") and "deletionTimestamp" not in claim["metadata"]:
                pods.add(name.removeprefix("data-"))
        return pods

    def _scheduled(self) -> set[str]:
        """A removal may return before its pods are gone. Those hold their nodes no longer."""
        return {name for name, pod in read_pods(self.api, self.spec.name).items() if pod.node and not pod.leaving}


def repelled_pods(
    members: Collection[str], starting: Collection[str], with_volumes: Collection[str], scheduled: Collection[str]
) -> Mapping[str, set[str]]:
    """For each member that has a volume but no node, the starting pods of its shard that could take that node."""
    repelled = {}
    for name in members:
        if name not in with_volumes or name in scheduled:
            continue
        rivals = {pod for pod in starting if spread_group(pod) == spread_group(name) and pod not in with_volumes}
        if rivals:
            repelled[name] = rivals
    return repelled
