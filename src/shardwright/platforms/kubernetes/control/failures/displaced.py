"""Marks the claims of members that a lost node has displaced. Each mark lets a later deploy move one replica."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.lost_members import LostMember

DISPLACED = "shardwright/displaced-from"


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
