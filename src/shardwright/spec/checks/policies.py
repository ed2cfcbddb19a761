"""Checks the fields of `schema.policies` against the rest of the spec, and converts them to values."""

from __future__ import annotations

import json
from typing import Any

from shardwright.spec.checks.draft import Draft
from shardwright.spec.model.policies import DEFAULT_IDS, NetworkRules, Patch
from shardwright.spec.schema.document import KubernetesSection
from shardwright.spec.schema.policies import PatchKind
from shardwright.spec.schema.section import Section
from shardwright.spec.values.single_values import max_unavailable


def check(draft: Draft, section: KubernetesSection) -> None:
    """Adds every problem and warning about these fields to `draft`."""
    security = section.securityContext
    if security.runAsUser == 0 and security.runAsNonRoot:
        at, hint = ("kubernetes", "securityContext", "runAsUser"), "write another ID, or add  runAsNonRoot: false"
        draft.refuse("id-out-of-range", at, "0, which is root", "another user", hint)
    for number, patch in enumerate(section.patches):
        if patch.kind == PatchKind.POD and "name" in patch.metadata.model_fields_set:
            at_name = ("kubernetes", "patches", number, "metadata", "name")
            hint = "remove it: a patch of kind Pod is for all pods"
            draft.refuse("patch-malformed", at_name, "a name", "none", hint, key=True)
    _check_budget(draft, section.podDisruptionBudget.maxUnavailable)
    policy = section.networkPolicy
    listed = policy is not None and policy.clients is not None and "metrics" not in policy.model_fields_set
    if listed and draft.sections.get("exporter"):
        found, wanted = "clients, but no metrics", "who may reach the exporters"
        hint = "add  metrics: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]"
        draft.warn("metrics-not-admitted", ("kubernetes", "networkPolicy"), found, wanted, hint)


def _check_budget(draft: Draft, budget: int) -> None:
    at = ("kubernetes", "podDisruptionBudget", "maxUnavailable")
    if budget > 1:
        found = f"drains may take {budget} pods at once, also a primary together with its replica"
        hint = "unless you drain only one node at a time, remove it, or set it only for a rolling restart"
        draft.warn("disruption-budget", at, found, "1", hint)
        return
    # A higher budget may be lower than `max_unavailable` on purpose. Under Sentinels, pods restart one by one anyway.
    wanted = max_unavailable(draft.sections.get("max_unavailable", 1))
    pods = wanted.of((draft.number("shards") or 0) * (1 + (draft.number("replicas") or 0)))
    if pods > 1 and draft.sharded:
        found = f"{wanted}, but the disruption budget lets only one pod restart at a time"
        hint = f"set  {'.'.join(at)}: {pods}  and drain only one node at a time while it is set"
        draft.warn("disruption-budget", ("max_unavailable",), found, f"a budget of {pods}", hint)


def security_of(section: KubernetesSection) -> str:
    """The fields of the securityContext that the file gives, as JSON; the default IDs if it has none."""
    given = "securityContext" in section.model_fields_set
    return json.dumps(_given(section.securityContext), sort_keys=True) if given else DEFAULT_IDS


def network_of(section: KubernetesSection) -> NetworkRules | None:
    """The rules for the NetworkPolicies; None if the file wants none."""
    if section.networkPolicy is None:
        return None
    fields = _given(section.networkPolicy)
    return NetworkRules(**{name: json.dumps(value, sort_keys=True) for name, value in fields.items()})


def patches_of(draft: Draft, section: KubernetesSection) -> tuple[Patch, ...]:
    """The patches, in the order of the file."""
    patches = []
    for number, patch in enumerate(section.patches):
        metadata = {name: value for name, value in _given(patch.metadata).items() if name != "name"}
        body = json.dumps({"metadata": metadata, "spec": patch.spec})
        patches.append(Patch(str(patch.kind), patch.metadata.name, body, draft.line(("kubernetes", "patches", number))))
    return tuple(patches)


def _given(section: Section) -> dict[str, Any]:
    return section.model_dump(exclude_unset=True, by_alias=True)
