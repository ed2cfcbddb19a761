"""Tells which cluster a Kubernetes object belongs to. Pure.

Objects have the label `MARK`, because Argo CD and Helm overwrite the labels of ``app.kubernetes.io``. Pods do not: a new
label in their template would restart them. They need none, since the selector of a StatefulSet can't change, and its
pods always match it.

Objects of older versions have no mark, and neither have claims that Kubernetes has just created. Their names and
selectors tell the cluster.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.server.file_quoting import yaml_text

MARK = "shardwright/cluster"
SHARD = "shardwright/shard"
INSTANCE = "app.kubernetes.io/instance"
MANAGED_BY = "app.kubernetes.io/managed-by"
_NAMES = {
    "StatefulSet": "(.+)-{}",
    "Pod": "(.+)-{}-[0-9]+",
    "Service": "(.+)-{}-[0-9]+",
    "PersistentVolumeClaim": "data-(.+)-{}-[0-9]+",
}
"""The names of a shard's objects, by kind. The group is the cluster."""


def labels_of(found: Mapping[str, Any]) -> Mapping[str, str]:
    """The labels of an object."""
    return found.get("metadata", {}).get("labels") or {}


def owner(kind: str, found: Mapping[str, Any]) -> str:
    """The name of the cluster that an object belongs to; empty if it does not tell."""
    labels, name = labels_of(found), found["metadata"]["name"]
    if MARK in labels:
        return labels[MARK]
    if labels.get(MANAGED_BY) != "shardwright":
        return ""
    if SHARD in labels and kind in _NAMES:
        parts = re.fullmatch(_NAMES[kind].format(re.escape(labels[SHARD])), name)
        return parts[1] if parts else ""
    if kind == "ConfigMap":
        return str(name) if "server.conf" in (found.get("data") or {}) else ""
    if kind == "Secret":  # only a deploy writes it
        return labels.get(INSTANCE, "")
    spec = found.get("spec") or {}
    selector = spec.get("podSelector") or spec.get("selector") or {}
    return str(selector.get("matchLabels", selector).get(INSTANCE, ""))


def with_labels_of(found: Mapping[str, Any] | None, manifest: Manifest) -> Manifest:
    """The manifest with the values that other tools gave our labels. They would only write them again."""
    labels, text = labels_of(found or {}), manifest.text
    for name in labels.keys() & {INSTANCE, MANAGED_BY, MARK}:
        line = rf"^(    {re.escape(name)}: ).*$"  # the first is in the metadata
        text = re.sub(line, rf"\g<1>{yaml_text(labels[name])}", text, count=1, flags=re.MULTILINE)
    return replace(manifest, text=text)
