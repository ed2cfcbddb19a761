"""Checks the section `firewall`, and converts it."""

from __future__ import annotations

from shardwright.errors import SpecError
from shardwright.spec.checks.draft import Draft, FindAddresses
from shardwright.spec.model import Mode, ServiceManager
from shardwright.spec.model.firewall import FirewallSpec
from shardwright.spec.model.sidecars import Listen
from shardwright.spec.schema.document import SidecarSection
from shardwright.spec.schema.firewall import GROUP, FirewallSection, normal_source
from shardwright.spec.text.yaml_lines import Path

_FIELDS = ("clients", "metrics", "members")


def check(draft: Draft, find_addresses: FindAddresses | None = None) -> None:
    """Adds every problem with the firewall to `draft`, and finds the addresses of its groups."""
    section = draft.get("firewall", FirewallSection)
    if section is None or draft.on_kubernetes:
        return
    extends_bus_filter = section.model_fields_set == {"members"} and draft.mode is Mode.CLUSTER
    if "clients" not in section.model_fields_set and not extends_bus_filter:
        hint = "only a cluster can do without it, and then with nothing but firewall.members"
        draft.refuse("field-missing", ("firewall", "clients"), "nothing", "a list of addresses and networks", hint)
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
    for name in _FIELDS:
        for number, source in enumerate(getattr(section, name)):
            if source.startswith(GROUP) and source not in draft.group_addresses:
                at = ("firewall", name, number)
                draft.group_addresses[source] = _addresses(draft, source.removeprefix(GROUP), at, find_addresses)


def _addresses(draft: Draft, group: str, at: Path, find_addresses: FindAddresses | None) -> list[str]:
    if not draft.inventory_names or find_addresses is None:
        if draft.hosts:  # otherwise, the problem of `hosts` is reported
            found, hint = f"the group {group}, but hosts is a list", "write addresses here, or  hosts: {group: NAME}"
            draft.refuse("inventory-missing", at, found, "hosts from an inventory", hint)
        return []
    try:
        return [normal_source(address) for address in find_addresses(group)]
    except SpecError as error:
        for problem in error.problems:
            draft.refuse(problem.code, at, problem.found, problem.wanted, problem.hint)
    except ValueError:
        found, hint = f"a host of {group} has no usable address", "correct its shardwright_address in the inventory"
        draft.refuse("inventory-address", at, found, "an IPv4 or IPv6 address without a zone id", hint)
    return []


def section_of(draft: Draft) -> FirewallSpec | None:
    """The section as a value; None if the file has none."""
    section = draft.get("firewall", FirewallSection)
    if section is None:
        return None
    clients, metrics, members = (_expanded(draft, getattr(section, name)) for name in _FIELDS)
    filters_clients = "clients" in section.model_fields_set
    return FirewallSpec(clients if filters_clients else None, metrics, members, has_groups=bool(draft.group_addresses))


def _expanded(draft: Draft, sources: list[str]) -> tuple[str, ...]:
    return tuple(address for source in sources for address in draft.group_addresses.get(source, [source]))
