"""Finds servers whose data may be only in memory. A server is ready if it is in step, and not one of these. Pure.

After a full copy, a replica reports its link as up, and only then writes a new append-only file. Until that ends, a
crash brings back the file from before the copy, and the server refuses to stop. INFO does not tell this rewrite from a
routine one, so each counts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.server.aof_rewrite import AofRewrite


def unsaved(servers: Mapping[Seat, ObservedServer]) -> dict[Seat, AofRewrite]:
    """The primaries and linked replicas that write a new append-only file."""
    rewrites = {}
    for seat, server in servers.items():
        if server.primary_link_up and server.load.rewrite is not None:
            rewrites[seat] = server.load.rewrite
    return rewrites


def unsaved_findings(servers: Mapping[Seat, ObservedServer]) -> Iterator[Finding]:
    """Report the replicas that are `unsaved`. Only the first rewrite after a start is likely to follow a full copy."""
    for seat, rewrite in unsaved(servers).items():
        is_replica = servers[seat].load.replicas is None
        if is_replica:
            severity = Severity.WARNING if rewrite.is_first else Severity.INFO
            text = f"{seat} {rewrite}; if this follows a full sync, the data on its disk is still stale"
            hint = "wait for the AOF rewrite to finish before you stop its primary by hand"
            yield Finding("replica-unsaved", severity, str(seat), text, hint)
