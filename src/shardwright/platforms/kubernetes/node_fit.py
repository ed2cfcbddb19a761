"""Which nodes could run a pod, or mount a volume: the scheduler's fixed rules, without resources. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from shardwright.platforms.kubernetes.pods import Object
from shardwright.spec.model import Domain

HOST_LABEL, ZONE_LABEL = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
_DRAINING = ("ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted", "karpenter.sh/disruption")
"""The taints that autoscalers set in place of a cordon."""


def name_of(node: Object) -> str:
    """The name of a node."""
    return str(node["metadata"]["name"])


def readiness(node: Object) -> Object:
    """The condition ``Ready`` of a node; empty if it has none yet."""
    conditions = (node.get("status") or {}).get("conditions") or ()
    return next((one for one in conditions if one["type"] == "Ready"), {})


def taints(node: Object) -> list[Object]:
    """The taints of a node."""
    return list((node.get("spec") or {}).get("taints") or ())


def is_cordoned(node: Object) -> bool:
    """Whether a node is closed to new pods, as before a drain."""
    if (node.get("spec") or {}).get("unschedulable"):
        return True
    return any(taint["key"] in _DRAINING for taint in taints(node))


def can_mount(node: Object, volume: Object) -> bool:
    """Whether a PersistentVolume can be used on a node."""
    return _matches(node, _terms(volume))


def only_node(volume: Object) -> str:
    """What a PersistentVolume calls the one node that has it; empty for a network volume.

    Each driver has its own label for that. So any label counts, but those for zones and regions.
    """
    terms = _terms(volume)
    rules = [*(terms[0].get("matchExpressions") or ()), *(terms[0].get("matchFields") or ())] if len(terms) == 1 else []
    for rule in rules:
        names_node = rule["key"].lower().endswith(("hostname", "node", "nodename", "nodeid", "metadata.name"))
        if names_node and rule["operator"] == "In" and len(rule["values"]) == 1:
            return str(rule["values"][0])
    return ""


def free_nodes(nodes: Iterable[Object], pod: Object, spread: Domain, taken: Iterable[str]) -> list[Object]:
    """The nodes that accept a pod with this spec. `taken` are the nodes of the other members of its shard."""
    by_name = {name_of(node): node for node in nodes}
    domains = {_domain(by_name[name], spread) for name in taken if name in by_name and spread is not Domain.NONE}
    return [node for node in by_name.values() if accepts(node, pod) and _domain(node, spread) not in domains]


def accepts(node: Object, pod: Object) -> bool:
    """Whether a node is Ready, and a pod with this spec may start there."""
    if readiness(node).get("status") != "True" or (node.get("spec") or {}).get("unschedulable"):
        return False
    return _suits(node, pod, taints(node))


def usable_nodes(nodes: Iterable[Object], pod: Object) -> dict[str, str]:
    """The zone of each node that accepts a pod with this spec, or will after its drain or outage; by the node's name."""
    zones = {}
    for node in nodes:
        lasting = [taint for taint in taints(node) if not taint["key"].startswith(("node.kubernetes.io/", *_DRAINING))]
        if _suits(node, pod, lasting):
            zones[name_of(node)] = _labels(node).get(ZONE_LABEL, "")
    return zones


def _suits(node: Object, pod: Object, its_taints: Iterable[Object]) -> bool:
    barring = (taint for taint in its_taints if taint.get("effect") != "PreferNoSchedule")
    if not all(any(_tolerates(one, taint) for one in pod.get("tolerations") or ()) for taint in barring):
        return False
    affinity = (pod.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}
    is_selected = (pod.get("nodeSelector") or {}).items() <= _labels(node).items()
    return is_selected and _matches(node, required.get("nodeSelectorTerms") or [])


def _domain(node: Object, spread: Domain) -> str:
    return (_labels(node).get(ZONE_LABEL) if spread is Domain.ZONE else "") or name_of(node)


def _labels(node: Object) -> Mapping[str, str]:
    return node["metadata"].get("labels") or {}


def _terms(volume: Object) -> list[Object]:
    required = (volume["spec"].get("nodeAffinity") or {}).get("required") or {}
    return list(required.get("nodeSelectorTerms") or ())


def _matches(node: Object, terms: list[Object]) -> bool:
    def fits(term: Object) -> bool:
        by_labels = all(holds(rule, _labels(node).get(rule["key"])) for rule in term.get("matchExpressions") or ())
        return by_labels and all(holds(rule, name_of(node)) for rule in term.get("matchFields") or ())

    return not terms or any(map(fits, terms))


def holds(rule: Object, value: str | None) -> bool:
    """Whether one expression of a selector holds for the value of its key; None stands for a missing key."""
    values = rule.get("values") or []
    match rule["operator"]:
        case "In":
            return value in values
        case "NotIn":  # codespell:ignore
            return value not in values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
        case operator:
            if value is None or not value.isdecimal():
                return False
            return int(value) > int(values[0]) if operator == "Gt" else int(value) < int(values[0])


def _tolerates(toleration: Object, taint: Object) -> bool:
    if toleration.get("effect") and toleration["effect"] != taint.get("effect"):
        return False
    if toleration.get("operator") == "Exists":
        return toleration.get("key", "") in ("", taint["key"])
    return (toleration.get("key"), toleration.get("value", "")) == (taint["key"], taint.get("value", ""))
