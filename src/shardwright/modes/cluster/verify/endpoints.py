"""Checks that every node redirects clients to an address that they can connect to.

If a node does not know another node's hostname, it sends `?` instead. Then clients can't follow the redirection,
although every node is up and every slot is served.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.model.report import Finding, Severity
from shardwright.modes.cluster.state import ClusterState

TYPE = "cluster-preferred-endpoint-type"


def endpoints(state: ClusterState) -> Iterator[Finding]:
    """Report nodes that can't give clients the addresses of other nodes."""
    names = {node.id: seat.name for seat, node in state.nodes.items()}
    places = {node.view.address for node in state.nodes.values()}
    for seat, node in state.nodes.items():
        view, kind = node.view, node.view.settings.get(TYPE, "ip")
        if kind == "hostname":
            unnamed = sorted(names[p.id] for p in (view.myself, *view.peers) if p.id in names and not p.hostname)
            if unnamed:
                message = (
                    f"{seat.name} sends clients to `?` instead of {', '.join(unnamed)}: no hostname is announced there"
                )
                hint = f"set hostname: NAME for each host in cluster.yml, or set {TYPE} to ip; then deploy"
                yield Finding("endpoint-unknown", Severity.ERROR, seat.name, message, hint)
        elif kind == "unknown-endpoint" and len(places) > 1:
            message = f"{seat.name} redirects clients with a port only, but the nodes have {len(places)} addresses"
            hint = f"this works only behind one proxy for all nodes; otherwise set {TYPE} to ip"
            yield Finding("endpoint-unknown", Severity.WARNING, seat.name, message, hint)
