"""Checks that primaries have memory for new data, and that servers do not evict keys unexpectedly.

Only the memory of primaries is checked. Replicas have the same data and do not enforce the limit themselves.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.members.settings.capacity_findings import KEEPS_ALL, POLICY, full_memory
from shardwright.model.report import Finding, Severity
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.limits import memory_limit


def memory(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    """Report primaries that are full, and servers that evict keys when they are full."""
    chosen = dict(topology.settings).get(POLICY, "").lower()
    limited = {e.name: node for e, node in state.nodes.items() if memory_limit(node.view.settings)}
    for name, node in limited.items():
        policy = node.view.settings.get(POLICY, "")
        if node.role is Role.PRIMARY:
            yield from full_memory(node.seat, node.view)
        if policy not in ("", KEEPS_ALL) and not chosen:
            message = (
                f"{name} evicts keys when its memory is full ({POLICY} {policy}), but cluster.yml does not ask for that"
            )
            hint = f"CONFIG SET {POLICY} {KEEPS_ALL} on that server; if it is a cache, set {POLICY} in cluster.yml"
            yield Finding("eviction-on", Severity.WARNING, name, message, hint)
    if limited and chosen not in ("", KEEPS_ALL):
        message = f"cluster.yml sets {POLICY} {chosen}, which evicts keys when memory is full; use it only for a cache"
        hint = f"if no key may be lost, set {POLICY}: {KEEPS_ALL}"
        yield Finding("eviction-on", Severity.INFO, topology.name, message, hint)
