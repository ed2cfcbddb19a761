"""`PolicyTrial`: the objects that show whether the network would keep strangers from the bus of a new cluster. Pure.

Kubernetes accepts a NetworkPolicy whether or not anything enforces it, and no object says which. So one pod tries to
reach another. Both are like the servers' pods, so a namespace that has room for the cluster has room for them.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from shardwright.engines import engine_of
from shardwright.errors import PlanError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.unprotected_bus import unprotected_bus
from shardwright.platforms.kubernetes.blueprint import Blueprint
from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.network_policy import egress_policy, isolating
from shardwright.platforms.kubernetes.node_fit import HOST_LABEL
from shardwright.platforms.kubernetes.ownership import MARK, owner
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import Object, server_container
from shardwright.platforms.kubernetes.snapshot import Snapshot
from shardwright.platforms.kubernetes.trial_pod import TRIAL, set_of_one
from shardwright.rendering import render
from shardwright.server.restore_access import is_restoring
from shardwright.spec.model import ClusterSpec
from shardwright.spec.text.yaml_lines import load_own

APPLY_SECONDS = 30
"""How long the bus port may stay open before the policy counts as not enforced."""
_ROLE = "shardwright/policy-trial"
_CONTAINER_FIELDS = ("name", "image", "imagePullPolicy", "resources", "securityContext", "terminationMessagePolicy")
_NOT_FOR_TRIAL = ("initContainers", "topologySpreadConstraints", "readinessGates")


class BusPort(StrEnum):
    """What the prober has found: see `templates/kubernetes/try-policy.sh.j2`."""

    CLOSED = "closed"
    OPEN = "open"
    UNREACHED = "unreached"


@dataclass(frozen=True, slots=True)
class PolicyTrial:
    """The trial of one deploy.

    Attributes:
        spec: the `cluster.yml`.
        template: that of the servers' pods.
        egress: the rules for their outgoing connections; None if these are not limited.
        other_policies: the names of those that select the pods, too. Policies add up, so each may open the bus.
    """

    spec: ClusterSpec
    template: Object
    egress: Sequence[Object] | None
    other_policies: Sequence[str]

    def __str__(self) -> str:
        export = pods_of(self.spec).export
        unless = ", unless the NFS server has the cluster's data" if export and export.host else ""
        return f"try with two temporary pods whether a NetworkPolicy closes the bus{unless}; stop if it does not"

    @property
    def ports(self) -> tuple[int, int]:
        """The control port, and the bus port."""
        port = pods_of(self.spec).port
        return port, port + self.spec.bus_offset

    @property
    def policy(self) -> Manifest:
        """Admits the prober only to the control port. It may send to both, so only the listener's side stops it."""
        cluster, name = self.spec.name, trial_policy(self.spec.name)
        own = {"podSelector": {"matchLabels": {TRIAL: cluster}}}
        control, bus = ({"port": port, "protocol": "TCP"} for port in self.ports)
        rules: dict[str, object] = {"policyTypes": ["Ingress"], "ingress": [{"from": [own], "ports": [control]}]}
        if self.egress is not None:  # injected sidecars need the servers' rules
            egress = [{"to": [own], "ports": [control, bus]}, *self.egress]
            rules |= {"policyTypes": ["Ingress", "Egress"], "egress": egress}
        policy = {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": {"name": name, "labels": dict(pods_of(self.spec).labels) | {MARK: cluster}},
            "spec": own | rules,
        }
        return Manifest("NetworkPolicy", name, json.dumps(policy), cluster=cluster)

    def listener(self, suffix: str) -> dict[str, Any]:
        """The StatefulSet of the pod that answers on both ports. `suffix` makes its name unique."""
        return self._set("listen", suffix, engine_of(self.spec.engine.product.value).server)

    def prober(self, suffix: str, address: str) -> dict[str, Any]:
        """That of the pod that tries the listener's `address`. Its termination message is a `BusPort`."""
        return self._set("probe", suffix, address, str(APPLY_SECONDS))

    def _set(self, role: str, suffix: str, *arguments: str) -> dict[str, Any]:
        cluster, script = self.spec.name, render("kubernetes/try-policy.sh.j2", {})
        if role == "probe":
            script = f"exec >/dev/termination-log\n{script}"
        container = {key: value for key, value in server_container(self.template).items() if key in _CONTAINER_FIELDS}
        container["command"] = ["sh", "-c", script.replace("$", "$$"), "sh", role, *map(str, self.ports), *arguments]
        container["volumeMounts"] = [{"name": "tmp", "mountPath": "/tmp"}]  # noqa: S108 - the pod's own
        pod = {key: value for key, value in self.template["spec"].items() if key not in _NOT_FOR_TRIAL}
        affinity = {key: value for key, value in pod.get("affinity", {}).items() if key == "nodeAffinity"}
        # Most strangers are on other nodes.
        apart = {"topologyKey": HOST_LABEL, "labelSelector": {"matchLabels": {TRIAL: cluster}}}
        affinity["podAntiAffinity"] = {
            "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": apart}]
        }
        pod |= {"affinity": affinity, "containers": [container], "volumes": [{"name": "tmp", "emptyDir": {}}]}
        name = f"{trial_prefix(cluster)}{role}-{suffix}"
        return set_of_one(name, self.template, {TRIAL: cluster, _ROLE: role}, pod)

    def refusal(self) -> PlanError:
        """The error if the bus port stays open."""
        found = (
            f"for {APPLY_SECONDS} s, a trial pod has reached another on port {self.ports[1]}, despite a NetworkPolicy"
        )
        way = "turn on NetworkPolicies in the network plugin of Kubernetes"
        if self.other_policies:
            names = ", ".join(self.other_policies)
            found += f". Either the network enforces no policies, or NetworkPolicy {names} admits that pod"
            way += f", and keep NetworkPolicy {names} from opening port {self.ports[1]}"
        return unprotected_bus(found, way)


def trial_policy(cluster: str) -> str:
    """The name of the trial's NetworkPolicy. No cluster has a dot in its name."""
    return f"{cluster}.trial"


def trial_prefix(cluster: str) -> str:
    """How the names of the trial's StatefulSets begin."""
    return f"{cluster[:32]}-bus-"


def has_leftovers(cluster: str, snapshot: Snapshot) -> bool:
    """Whether a killed run has left a trial. Its policy is created first, and deleted last."""
    own = [one["metadata"]["name"] for one in snapshot.policies if owner("NetworkPolicy", one) == cluster]
    return trial_policy(cluster) in own


def plan_trial(blueprint: Blueprint, snapshot: Snapshot, allowed: Collection[str]) -> PolicyTrial | None:
    """The trial; None unless the cluster is new, and its NetworkPolicy is all that protects its bus."""
    spec = blueprint.spec
    if not spec.relies_on_network_policy or not _is_new(blueprint, snapshot, allowed):
        return None
    stateful_set = next(one for one in blueprint.first if one.kind == "StatefulSet")
    template = _spec_of(stateful_set)["template"]
    egress = None
    for manifest in blueprint.first:
        if str(manifest) == f"NetworkPolicy {egress_policy(spec.name)}":
            egress = _spec_of(manifest)["egress"]
    # A policy without rules, such as default-deny, opens nothing.
    others = [
        one for one in snapshot.policies if owner("NetworkPolicy", one) != spec.name and one["spec"].get("ingress")
    ]
    return PolicyTrial(spec, template, egress, isolating(others, [template["metadata"]["labels"]], "Ingress"))


def _is_new(blueprint: Blueprint, snapshot: Snapshot, allowed: Collection[str]) -> bool:
    if snapshot.pods or snapshot.claims or snapshot.sets or snapshot.files:
        return False
    takes_data = bool(pods_of(blueprint.spec).adopt) or HazardKind.ADOPTS_VOLUME in allowed
    if takes_data or is_restoring(blueprint.spec.security):
        return False
    # The volumes that a deploy creates itself outlive their claims, and their namespace.
    volumes = [snapshot.dry_runs[one] for one in blueprint.first if one.kind == "PersistentVolume"]
    return all(volume.change is not None and not volume.change.fields for volume in volumes)


def _spec_of(manifest: Manifest) -> Any:
    whole = load_own(manifest.text)
    return whole["spec"]
