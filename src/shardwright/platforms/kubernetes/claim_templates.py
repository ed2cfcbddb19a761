"""Compares the claims that a StatefulSet makes with the wanted ones, which only a new StatefulSet can get. Pure."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from shardwright.platforms.kubernetes.differences import FieldChange
from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.storage_class import template_class
from shardwright.spec.text.yaml_lines import read_yaml
from shardwright.spec.values.quantity import bytes_of_quantity

_SIZE, _CLASS = "size of volumes", "class of new volumes"


def claim_changes(manifest: Manifest, found: Mapping[str, Any] | None) -> tuple[FieldChange, ...]:
    """The differences for which a StatefulSet is created again. Kubernetes refuses any others in its claims."""
    if not manifest.volumes or found is None or not found.get("spec", {}).get("volumeClaimTemplates"):
        return ()
    changes = []
    size = str(_claim(found)["resources"]["requests"]["storage"])
    if bytes_of_quantity(size) != bytes_of_quantity(manifest.volumes):
        changes.append(FieldChange(_SIZE, size, manifest.volumes))
    present, wanted = template_class(found), manifest.storage_class
    if present is not None and wanted is not None and present != wanted:
        changes.append(FieldChange(_CLASS, present or "the default", wanted or "the default"))
    return tuple(changes)


def without_claim_changes(manifest: Manifest, found: Mapping[str, Any] | None) -> Manifest:
    """The manifest without its `claim_changes`, so that a dry run can judge the rest."""
    changed = {change.path for change in claim_changes(manifest, found)}
    if found is None or not changed:
        return manifest
    stateful_set: Any = read_yaml(manifest.text, spec=False).data
    claim = _claim(stateful_set)
    claim["resources"] = _claim(found)["resources"]
    if _CLASS in changed:
        claim.pop("storageClassName", None)
        if present := template_class(found):
            claim["storageClassName"] = present
    return replace(manifest, text=json.dumps(stateful_set))


def _claim(stateful_set: Mapping[str, Any]) -> Any:
    return stateful_set["spec"]["volumeClaimTemplates"][0]["spec"]
