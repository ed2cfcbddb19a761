"""Keeps a pod that gets a new volume off the nodes that hold the volumes of its shard's stopped members.

The scheduler keeps only pods apart. Two local volumes of a shard on one node would leave one member pending for good.
A StatefulSet can't start all other pods first, so a disk pod holds the place of each.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress

from shardwright.errors import ShardwrightError
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods
from shardwright.platforms.kubernetes.control.storage.disk_pods import DiskPods
from shardwright.platforms.kubernetes.control.storage.volumes import read_claims
from shardwright.platforms.kubernetes.disk_pod import shard_topology_key
from shardwright.platforms.kubernetes.pod_names import set_of
from shardwright.waiting import Wait

LIMIT = 30.0
"""Seconds for the scheduler. The disk pods then end, because they may take the room or the quota that a server needs."""


@contextmanager
def reserved_nodes(platform: KubernetesPlatform, members: Collection[str], starting: Collection[str]) -> Iterator[None]:
    """Create the `starting` pods inside this context. `members` are all pods of their StatefulSets.

    If a disk pod does not start, its node is not reserved.
    """
    repelled = repelled_pods(members, starting, _with_volumes(platform), _scheduled(platform))
    templates = {name: platform.pod_template(set_of(name)) for name in repelled}
    repelled = {name: pods for name, pods in repelled.items() if shard_topology_key(templates[name])}
    if not repelled:
        yield
        return

    def at_risk() -> int:
        scheduled = _scheduled(platform)
        return sum(name not in scheduled and not pods <= scheduled for name, pods in repelled.items())

    disk_pods = DiskPods(platform.api, platform.clock, platform.spec, templates.__getitem__, progress=platform.progress)
    try:
        disk_pods.reserve(repelled)
        yield
        Wait(platform.clock, LIMIT).still_missing(at_risk)
    finally:
        with suppress(ShardwrightError):  # the next run deletes them
            disk_pods.end()


def repelled_pods(
    members: Collection[str], starting: Collection[str], with_volumes: Collection[str], scheduled: Collection[str]
) -> Mapping[str, set[str]]:
    """For each member that has a volume but no node, the starting pods of its shard that could take that node."""
    repelled = {}
    for name in members:
        if name not in with_volumes or name in scheduled:
            continue
        rivals = {pod for pod in starting if set_of(pod) == set_of(name) and pod not in with_volumes}
        if rivals:
            repelled[name] = rivals
    return repelled


def _with_volumes(platform: KubernetesPlatform) -> set[str]:
    pods = set()
    for name, claim in read_claims(platform.api, platform.spec).items():
        # A stop may return before a deleted claim is gone.
        if claim["spec"].get("volumeName") and "deletionTimestamp" not in claim["metadata"]:
            pods.add(name.removeprefix("data-"))
    return pods


def _scheduled(platform: KubernetesPlatform) -> set[str]:
    return {name for name, pod in read_pods(platform.api, platform.spec.name).items() if pod.node}
