"""The differences in the firewall of a host, as rows for the drift report."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.actions import FirewallChange
from shardwright.platforms.hosts.firewall.changes import former
from shardwright.platforms.hosts.state.model import HostState

_DEPLOY = f"a deploy corrects it: shardwright deploy {ENVIRONMENT}"


def change_row(change: FirewallChange, host: str) -> Drift:
    """The row for a change that a deploy would make before the servers start."""
    return Drift("drift-firewall", Truth.FIREWALL, host, change.name, change.wanted, change.found, Fix.DEPLOY, _DEPLOY)


def other_rows(blueprint: Blueprint, state: HostState) -> Iterator[Drift]:
    """Rows for former members and ports, and for firewalls that did not answer."""
    host = blueprint.host
    if left := former(blueprint, state):
        yield Drift("drift-firewall", Truth.FIREWALL, host, "former rules", "none", left, Fix.DEPLOY, _DEPLOY)
    for failure in state.firewall.failures:
        hint = "run that command there as root, and fix what it says"
        yield Drift("firewall-unreadable", Truth.FIREWALL, host, "firewall", "an answer", failure, Fix.PERSON, hint)
