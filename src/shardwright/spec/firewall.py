"""Checks the section `firewall`, and converts it."""

from __future__ import annotations

from shardwright.spec.draft import Draft
from shardwright.spec.firewall_model import FirewallSpec
from shardwright.spec.firewall_schema import FirewallSection
from shardwright.spec.model import ServiceManager
from shardwright.spec.schema import SidecarSection
from shardwright.spec.sidecars import Listen


def check(draft: Draft) -> None:
    """Adds every problem with the firewall to `draft`."""
    section = draft.get("firewall", FirewallSection)
    if section is None or draft.on_kubernetes:
        return
    manager = draft.sections.get("service_manager")
    if manager in (ServiceManager.DIRECT, ServiceManager.OPENRC):
        hint = "systemd loads the rules at boot; without it, remove firewall and write your own rules"
        found, wanted = f"service_manager: {manager}", "service_manager: systemd or auto"
        draft.refuse("firewall-needs-systemd", ("firewall",), found, wanted, hint, key=True)
    for number, source in enumerate(section.members):
        if source.endswith("/0"):
            hint = "the cluster bus has no password; clients belong under firewall.clients"
            wanted = "addresses of the cluster's hosts"
            draft.refuse("firewall-bus-open", ("firewall", "members", number), source, wanted, hint)
    exporter = draft.get("exporter", SidecarSection)
    if section.metrics and (exporter is None or exporter.listen != Listen.HOST):
        found, wanted = "no exporter that other hosts can reach", "exporter: {listen: host}"
        draft.warn("firewall-metrics-unused", ("firewall", "metrics"), found, wanted)


def section_of(draft: Draft) -> FirewallSpec | None:
    """The section as a value; None if the file has none."""
    section = draft.get("firewall", FirewallSection)
    if section is None:
        return None
    return FirewallSpec(tuple(section.clients), tuple(section.metrics), tuple(section.members))
