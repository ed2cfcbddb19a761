"""Evaluates NetworkPolicies as the API reference of Kubernetes defines them. The lab has no plugin that enforces them.

It shares no code with shardwright. Give it the policies as data, from manifests or from `kubectl get -o json`:

    server = pod_of(stateful_set["spec"]["template"], "redis")
    assert connects(policies, Pod("shop", {"app": "shop"}), server, 6379)
    assert not connects(policies, Pod(address="203.0.113.7"), server, 16379)
"""

from __future__ import annotations

from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network


@dataclass(frozen=True)
class Pod:
    """One end of a connection. Without a namespace, it is a machine outside Kubernetes.

    Network plugins differ in whether an ipBlock matches pods. Here it does only if you give the pod an `address`.
    """

    namespace: str = ""
    labels: dict[str, str] = field(default_factory=dict)
    ports: dict[str, int] = field(default_factory=dict)
    namespace_labels: dict[str, str] = field(default_factory=dict)
    address: str = ""


def pod_of(pod: dict, namespace: str) -> Pod:
    """The end that a pod or a pod template is."""
    containers = [*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"]]
    ports = {port["name"]: port["containerPort"] for one in containers for port in one.get("ports", ())}
    return Pod(namespace, pod.get("metadata", {}).get("labels", {}), ports)


def default_deny(namespace: str, *directions: str) -> dict:
    """The policy that closes a namespace: in both directions, unless you name one."""
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "default-deny", "namespace": namespace},
        "spec": {"podSelector": {}, "policyTypes": [*(directions or ("Ingress", "Egress"))]},
    }


def connects(policies: list[dict], source: Pod, target: Pod, port: int, protocol: str = "TCP") -> bool:
    """Whether the source may send, and the target may receive. Each policy needs its `metadata.namespace`."""
    for direction, end, other in (("Egress", source, target), ("Ingress", target, source)):
        applying = [policy["spec"] for policy in policies if _applies(policy, direction, end)]
        rules = [rule for spec in applying for rule in spec.get(direction.lower()) or ()]
        fitting = [rule for rule in rules if _has_port(rule, target, port, protocol)]
        peers = [rule.get("to" if direction == "Egress" else "from") for rule in fitting]
        if applying and not any(not some or any(_is(peer, other, end.namespace) for peer in some) for some in peers):
            return False
    return True


def _applies(policy: dict, direction: str, pod: Pod) -> bool:
    spec = policy["spec"]
    directions = spec.get("policyTypes") or ["Ingress", *(["Egress"] if spec.get("egress") else [])]
    here = policy["metadata"]["namespace"] == pod.namespace
    return here and direction in directions and _matches(spec.get("podSelector", {}), pod.labels)


def _has_port(rule: dict, target: Pod, number: int, protocol: str) -> bool:
    for port in rule.get("ports") or [{"protocol": protocol}]:
        first = port.get("port", number)
        first = target.ports.get(first, -1) if isinstance(first, str) else first
        if port.get("protocol", "TCP") == protocol and first <= number <= port.get("endPort", first):
            return True
    return False


def _is(peer: dict, pod: Pod, home: str) -> bool:
    if block := peer.get("ipBlock"):
        ranges = [block["cidr"], *block.get("except", ())]
        inside = [bool(pod.address) and ip_address(pod.address) in ip_network(one) for one in ranges]
        return inside[0] and not any(inside[1:])
    if not pod.namespace:
        return False
    if "namespaceSelector" in peer:
        labels = {"kubernetes.io/metadata.name": pod.namespace, **pod.namespace_labels}
        there = _matches(peer["namespaceSelector"], labels)
    else:
        there = pod.namespace == home
    return there and _matches(peer.get("podSelector", {}), pod.labels)


def _matches(selector: dict, labels: dict[str, str]) -> bool:
    results = [labels.get(name) == value for name, value in selector.get("matchLabels", {}).items()]
    for one in selector.get("matchExpressions", ()):
        has, listed = one["key"] in labels, labels.get(one["key"]) in one.get("values", ())
        results.append({"In": listed, "NotIn": not listed, "Exists": has, "DoesNotExist": not has}[one["operator"]])
    return all(results)
