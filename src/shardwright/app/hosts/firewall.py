"""The end of a deploy on one host: take away the firewall rules of former members and ports."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from shardwright.errors import ApplyError
from shardwright.model.hazard_kind import HazardKind
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.firewall import changes, refusals, table
from shardwright.platforms.hosts.firewall.wanted import NOT_FILTERED, Names
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.model import HostState


def later_changes(blueprint: Blueprint, state: HostState) -> list[str]:
    """For a preview: what a deploy does about the firewall after the servers have started."""
    texts = ["prove that the other hosts get through its firewall"] if changes.needs_proof(blueprint, state) else []
    if former := changes.former(blueprint, state):
        texts.append(f"remove the firewall rules for {former} at the end")
    return texts


def closing(host: HostInspection, allowed: Collection[str]) -> Sequence[Change]:
    """The last changes to the firewall, for a host that was looked at after the proof of the cluster.

    A former member keeps its rules while it is connected, unless the run may lock it out.

    Raises:
        ObservationError: ``firewall-unreadable``.
        ApplyError: ``firewall-failed``: the kernel does not have the table that the deploy has loaded.
    """
    blueprint, state = host.blueprint_and_state
    if blueprint.firewall is None:
        return ()
    for error in refusals.unreadable(host.spec, state, blueprint.firewall):
        raise error
    if blueprint.firewall.is_bus_only and changes.opening_changes(blueprint, state):
        if NOT_FILTERED not in host.warnings.values():
            host.warn(NOT_FILTERED, "the filter of its cluster bus is not as cluster.yml says; deploy again")
        return ()
    name, rules = Names.of(blueprint).tag, changes.rules_during_deploy(blueprint, state)
    if found := table.difference(name, rules, state.firewall.table):
        text = f"{subject(host.spec)}: the nftables table {name} is not as the deploy left it: {found}"
        raise ApplyError("firewall-failed", text, hint="find out which program changes it, then run again")
    kept = () if HazardKind.LOCKS_OUT_CLIENTS in allowed else changes.connected_former_members(blueprint, state)
    if kept:
        text = (
            f"cluster.yml no longer has {', '.join(kept)}, but the firewall admits it while it is connected; stop its "
            "servers and clients, and deploy again"
        )
        host.warn("firewall-member-kept", text)
    return [Change(Stage.FIREWALL, text, action) for text, action in changes.closing_changes(blueprint, state, kept)]
