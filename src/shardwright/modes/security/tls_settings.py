"""Checks that servers encrypt everything that `cluster.yml` asks for. Pure, and the same on hosts and in pods."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.modes.security.tls_phases import AUTH, OPTIONS, Settings
from shardwright.spec.tls_model import Tls


def required_settings(tls: Tls) -> Settings:
    """The settings that decide who can connect and how, with the values that `CONFIG GET` must return."""
    return {
        **OPTIONS,
        **({} if tls.plain else {"port": "0"}),
        **({"tls-auth-clients-user": "CN"} if tls.certificate_users else {}),
        "tls-expected-peer-name": tls.peer_name,
        "tls-replication": "yes",
        "tls-cluster": "yes",
        AUTH: tls.auth_clients.value,
    }


def setting_findings(required: Settings, running: Mapping[Seat, Settings]) -> Iterator[Finding]:
    """One error for each server with other values. `running` has what servers know of these, and `cluster-enabled`."""
    for seat, told in sorted(running.items()):
        runs = {**OPTIONS, **told}
        names = [name for name in required if name != "tls-cluster" or runs.get("cluster-enabled") == "yes"]
        if wrong := [f"{n} is {runs.get(n)!r}, wanted {required[n]!r}" for n in names if runs.get(n) != required[n]]:
            hint = f"shardwright deploy {ENVIRONMENT}  corrects it on hosts; on Kubernetes, delete the pod"
            yield Finding("tls-settings", Severity.ERROR, str(seat), "; ".join(wrong), hint)
