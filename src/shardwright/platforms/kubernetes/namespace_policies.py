"""`NamespacePolicies`: the NetworkPolicies of the namespace, and what they mean for those of the cluster. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from shardwright.model.report import Finding
from shardwright.platforms.kubernetes.manifests import pod_labels
from shardwright.platforms.kubernetes.network_policy import egress_policy, fitted, isolating, unnamed_clients
from shardwright.platforms.kubernetes.ownership import owner
from shardwright.platforms.kubernetes.pod_names import pods_of
from shardwright.platforms.kubernetes.pods import Object
from shardwright.spec.model import ClusterSpec

KIND = "NetworkPolicy"


@dataclass(frozen=True, slots=True)
class NamespacePolicies:
    """What a run has found out before it wrote anything.

    Attributes:
        spec: the `cluster.yml`, with the network rules that it leaves open.
        surplus: the names of the cluster's policies that are no longer wanted.
        findings: the warnings about clients.
    """

    spec: ClusterSpec
    surplus: tuple[str, ...] = ()
    findings: tuple[Finding, ...] = ()


def fitted_policies(spec: ClusterSpec, policies: Sequence[Object]) -> NamespacePolicies:
    """Fit the cluster's policies to all `policies` of the namespace."""
    kube, names = pods_of(spec), (spec.name, egress_policy(spec.name))
    own = {one["metadata"]["name"]: one for one in policies if owner(KIND, one) == spec.name}
    if kube.network is None:
        return NamespacePolicies(spec, tuple(name for name in names if name in own))
    others = [one for one in policies if one["metadata"]["name"] not in own]
    labels = pod_labels(spec)
    ingress, egress = isolating(others, labels, "Ingress"), isolating(others, labels, "Egress")
    rules = fitted(kube.network, own.get(spec.name), ingress_closed=bool(ingress), egress_closed=bool(egress))
    surplus = names[1:] if names[1] in own and not rules.egress else ()
    findings = () if kube.network.clients else tuple(unnamed_clients(spec.name, rules.clients, ingress))
    return NamespacePolicies(replace(spec, kubernetes=replace(kube, network=rules)), surplus, findings)
