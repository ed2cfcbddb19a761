"""Refuses to change the ports of running pods. Pure."""

from __future__ import annotations

from shardwright.errors import PlanError
from shardwright.server.config_lines import values_of


def refuse_port_change(before: str, wanted: str) -> None:
    """Compare two configurations of the servers. `before` is empty if there are no servers.

    Raises:
        PlanError: ``pod-port-changed``.
    """
    old, new = values_of(before), values_of(wanted)
    for name in ("port", "tls-port", "cluster-port"):
        if before and old.get(name) != new.get(name):
            text = f"the pods have {name} {old.get(name, 'unset')}, and cluster.yml wants {new.get(name, 'it unset')}"
            hint = "put port and bus_offset back; to offer clients another port, add a Service of your own"
            raise PlanError("pod-port-changed", f"{text}: all servers would become unreachable at once", hint=hint)
