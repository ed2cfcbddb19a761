"""Keeps the guard of a later shardwright in the ConfigMap. Pure."""

from __future__ import annotations

from dataclasses import replace
from textwrap import dedent, indent

from shardwright.platforms.guard_header import NewerGuard, newer_guard
from shardwright.platforms.kubernetes.manifests import Manifest

GUARD = "guard.sh"


def with_newer_guard(objects: tuple[Manifest, ...], deployed: str) -> tuple[tuple[Manifest, ...], NewerGuard | None]:
    """The objects with the `deployed` guard if it is newer than theirs, and how the two differ."""
    config_map = next(one for one in objects if one.kind == "ConfigMap")
    other_fields, key, ours = config_map.text.rpartition(f"\n  {GUARD}: |\n")  # it is the last field
    newer = newer_guard(deployed, dedent(ours))
    if newer is None or newer.outdated:
        return objects, newer
    kept = replace(config_map, text=other_fields + key + indent(deployed, "    "))
    return tuple(kept if one is config_map else one for one in objects), newer


def way_back(cluster: str, namespace: str) -> str:
    """The command after which a deploy replaces the guard."""
    kubectl = f"kubectl -n {namespace}"
    return (
        f"{kubectl} get configmap {cluster} -o json | sed 's/# version: /# was: /' | {kubectl} replace -f -  "
        "and add  --data allow=takes-over-fields"
    )
