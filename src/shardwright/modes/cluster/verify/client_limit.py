"""Checks whether the servers can open enough files to accept all clients, according to what they report."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.engines.product import USUAL_CLIENTS
from shardwright.model.report import Finding, Severity
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.limits import MAXCLIENTS


def client_limit(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    """Report nodes that accept fewer clients than wanted."""
    for seat, node in state.nodes.items():
        name = seat.name
        wanted = dict(topology.settings).get(MAXCLIENTS)
        found = node.view.settings.get(MAXCLIENTS, "")
        least = int(wanted) if wanted and wanted.isdigit() else USUAL_CLIENTS
        if found.isdigit() and int(found) < least:
            message = (
                f"{name} accepts {int(found):,} clients at most, wanted {least:,}: its limit of open files is too low"
            )
            hint = (
                f"allow its process {least + 32:,} open files and restart it (systemd: LimitNOFILE is in its unit; "
                "service_manager: direct: ulimit -Hn of the user who deploys; pods: LimitNOFILE of the container "
                "runtime), or set maxclients in cluster.yml"
            )
            severity = Severity.ERROR if wanted else Severity.WARNING
            yield Finding("open-files-low", severity, name, message, hint)
