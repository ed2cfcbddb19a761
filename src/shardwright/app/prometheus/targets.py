"""The use case `targets`: where Prometheus finds the exporters, in the format of its file_sd_config.

There is no label for the role of a server, because it changes with each failover. The exporters report it.
"""

from __future__ import annotations

from typing import Any

from shardwright.app.session import Session
from shardwright.errors import PlanError
from shardwright.model.endpoint import host_port
from shardwright.model.process import SERVER
from shardwright.spec.model import ClusterSpec
from shardwright.spec.model.sidecars import Sidecar


def exporter_of(spec: ClusterSpec) -> Sidecar:
    """The section `exporter`.

    Raises:
        PlanError: ``exporters-off``: `cluster.yml` has none.
    """
    if spec.exporter is None:
        hint = "add  exporter: true  to cluster.yml, and deploy"
        raise PlanError("exporters-off", f"{spec.name} has no exporters", hint=hint)
    return spec.exporter


def targets(session: Session) -> list[dict[str, Any]]:
    """One entry for each exporter, with the labels cluster, host and shard.

    Exporters of Sentinels and spare servers have no shard, and those of stopped spares are left out. If no server answers,
    the shards are those of a first deploy.

    Raises:
        PlanError: ``exporters-off``: `cluster.yml` has no exporters.
    """
    environment = session.environment
    exporter = exporter_of(environment.spec)
    with session.context() as context:
        report = session.mode.status(context)
    rows, stopped = report.shards, {row.node for row in report.spares if row.role == "stopped"}
    shards = {member.node: row.name for row in rows for member in (row.primary, *row.replicas) if member is not None}
    found = []
    for seat, processes in sorted(environment.mode.processes.items()):
        at, shard = environment.addresses.endpoint(seat), shards.get(seat.name)
        for process in processes:
            if process.program != "exporter" or seat.name in stopped:
                continue
            labels = {"cluster": environment.spec.name, "host": seat.host}
            if shard is not None and process.name == f"{SERVER}-exporter":
                labels["shard"] = shard
            place = host_port(exporter.address(at.host), at.port + process.ports["metrics"])
            found.append({"targets": [place], "labels": labels})
    return found
