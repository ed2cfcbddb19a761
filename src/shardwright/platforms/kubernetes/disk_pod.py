"""The pod that mounts the volume of a server that does not run, and the scripts that a run sends to it. Pure.

The pod only waits. So one that a killed run has left never changes a file.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import Any

from shardwright.engines import engine_of
from shardwright.platforms.kubernetes.containers import VOLUME
from shardwright.platforms.kubernetes.ownership import SHARD
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import server_container
from shardwright.platforms.kubernetes.trial_pod import WAIT, set_of_one
from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.rendering import render
from shardwright.server.appendonly import SWITCHING
from shardwright.spec.model import ClusterSpec

DISK = "shardwright/disk"
"""The label of these pods and their StatefulSets. They lack the labels by which Services and deploys find members."""
_SERVER_CONFIG = "/etc/shardwright/server.conf"
_CONTAINER_FIELDS = ("name", "image", "imagePullPolicy", "resources", "securityContext")
_NOT_FOR_DISK = ("initContainers", "topologySpreadConstraints", "readinessGates")
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_POD_NAME = "statefulset.kubernetes.io/pod-name"


class MarkVerb(StrEnum):
    """What happens to the mark of a volume: see `templates/kubernetes/volume.sh.j2`."""

    LOOK = "look"
    REOPEN = "reopen"
    CLOSE = "close"


def data_directory(spec: ClusterSpec) -> str:
    """The data directory of a server, in its pod."""
    return f"{VOLUME}/{pods_of(spec).port}"


def volume_script(spec: ClusterSpec, owner: str, mark: MarkVerb, verb: DiskVerb | None, *arguments: str) -> str:
    """The script for the volume of the pod `owner`, given as NAMESPACE/POD. It prints ``done`` if it has succeeded."""
    data, server = data_directory(spec), f"{engine_of(spec.engine.product.value).product}-server"
    commands: list[tuple[str, ...]] = [("sh", "-c", render("kubernetes/volume.sh.j2", {}), "sh", mark, data, owner)]
    if verb is not None:
        commands.append((*disk_command(verb, data, server, _SERVER_CONFIG, _data_settings(spec)), *arguments))
    return " && ".join((*map(shlex.join, commands), "echo done"))


def _data_settings(spec: ClusterSpec) -> str:
    """For a pod that has only the volume. An append-only file that cluster.yml no longer wants counts if it is newer."""
    appendonly = "appendonly yes" if spec.persistence.aof else f"{SWITCHING}\nappendonly no"
    return f"{appendonly}\naof-load-truncated {spec.setting('aof-load-truncated', 'yes')}"


def disk_set(
    name: str,
    cluster: str,
    template: Mapping[str, Any],
    claim: str,
    *,
    node: str,
    resources: Mapping[str, Any] | None,
    repelled: Collection[str] = (),
) -> dict[str, Any]:
    """A StatefulSet with one pod that mounts a claim. A deploy has no right to create pods directly.

    Args:
        name: its name.
        cluster: the name of the cluster.
        template: the template of the servers' pods. The pod has its image, IDs and labels, but no passwords.
        claim: the name of the claim.
        node: the node that has mounted the volume; empty for any.
        resources: the resources of its container; None for those of a server.
        repelled: the pods of its shard that must stay as far from it as from the server.
    """
    pod = {key: value for key, value in template["spec"].items() if key not in _NOT_FOR_DISK}
    affinity = {key: value for key, value in pod.get("affinity", {}).items() if key == "nodeAffinity"}
    if node:
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        affinity = {"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": [term]}}}
        # The server's pod may have been there before a cordon.
        cordon = {"key": "node.kubernetes.io/unschedulable", "operator": "Exists", "effect": "NoSchedule"}
        pod["tolerations"] = [*pod.get("tolerations", ()), cordon]
    if repelled:
        names = {"key": _POD_NAME, "operator": "In", "values": sorted(repelled)}
        rule = {"topologyKey": shard_topology_key(template), "labelSelector": {"matchExpressions": [names]}}
        affinity["podAntiAffinity"] = {_REQUIRED: [rule]}
    pod |= {
        "affinity": affinity,
        "containers": [_container(server_container(template), resources)],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}, {"name": "tmp", "emptyDir": {}}],
    }
    return set_of_one(name, template, {DISK: cluster, f"{DISK}-set": name}, pod)


def shard_topology_key(template: Mapping[str, Any]) -> str:
    """The node label by which this template keeps the members of a shard apart; empty if they may share a node."""
    for term in template["spec"].get("affinity", {}).get("podAntiAffinity", {}).get(_REQUIRED, ()):
        if SHARD in term.get("labelSelector", {}).get("matchLabels", {}):
            return str(term["topologyKey"])
    return ""


def _container(server: Mapping[str, Any], resources: Mapping[str, Any] | None) -> dict[str, Any]:
    """The volume is writable, because the engine's checker opens files for writing."""
    container = {key: value for key, value in server.items() if key in _CONTAINER_FIELDS}
    if resources is not None:
        container["resources"] = resources
    mounts = [mount for mount in server["volumeMounts"] if mount["name"] in ("data", "tmp")]
    return container | {"command": ["sh", "-c", WAIT], "volumeMounts": mounts}
