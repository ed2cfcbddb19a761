"""The best spread that deploys have seen: how many pods shared each node. It names no nodes, because these get replaced.

It is an annotation of the record of keys, which outlasts pods and claims, and which no other tool manages.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping

from shardwright.model.input_limits import is_count
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.records.key_record import read_record_object, record_name
from shardwright.platforms.kubernetes.lost_members import LostMember
from shardwright.platforms.kubernetes.pod_names import declared_names, declared_seats
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.spec.model import ClusterSpec

SPREAD = "shardwright/pods-per-node"
DISPLACED = "shardwright/displaced-from"
"""The annotation on the claim of a member that a lost node has displaced. It lets a later deploy move one replica."""


def pods_per_node(spec: ClusterSpec, pods: Mapping[str, PodState]) -> Counter[str]:
    """How many of the pods that `cluster.yml` declares are on each node."""
    names = {*declared_names(spec)}
    return Counter(pod.node for pod in pods.values() if pod.name in names and pod.node)


def is_crowded(load: Mapping[str, int], recorded: Collection[int]) -> bool:
    """Whether as many pods as recorded are now less evenly spread."""
    if sum(load.values()) != sum(recorded):
        return False
    return sum(pods**2 for pods in load.values()) > sum(pods**2 for pods in recorded)


def read_spread(api: Api, cluster: str) -> list[int]:
    """The recorded number of pods on each node; empty if there is no record."""
    metadata = (read_record_object(api, cluster) or {}).get("metadata", {})
    words = (metadata.get("annotations") or {}).get(SPREAD, "").split()
    return [int(word) for word in words if is_count(word)]


def write_spread(api: Api, cluster: str, load: Mapping[str, int]) -> None:
    """Make this the spread to restore."""
    if read_record_object(api, cluster) is not None:
        api.mark("ConfigMap", record_name(cluster), annotations={SPREAD: " ".join(map(str, sorted(load.values())))})


def note_spread(api: Api, spec: ClusterSpec, pods: Mapping[str, PodState]) -> None:
    """After a proof: record the spread of these pods, unless it was better before."""
    load, recorded = pods_per_node(spec, pods), read_spread(api, spec.name)
    if load.total() != len(declared_seats(spec)):  # a drain has taken a pod since the proof
        return
    if sorted(load.values()) != recorded and not is_crowded(load, recorded):
        write_spread(api, spec.name, load)


def displaced(claims: Mapping[str, Object]) -> dict[str, str]:
    """The node that each marked member was on, by the name of its pod."""
    nodes = {name: (claim["metadata"].get("annotations") or {}).get(DISPLACED) for name, claim in claims.items()}
    return {name.removeprefix("data-"): node for name, node in nodes.items() if node}


def mark_displaced(api: Api, members: Iterable[LostMember]) -> None:
    """Mark the claims that these members have now."""
    for member in members:
        api.mark("PersistentVolumeClaim", f"data-{member.name}", annotations={DISPLACED: member.node.name})


def unmark_displaced(api: Api, pods: Iterable[str]) -> None:
    """Remove the marks of these members."""
    for name in pods:
        api.mark("PersistentVolumeClaim", f"data-{name}", annotations={DISPLACED: None})
