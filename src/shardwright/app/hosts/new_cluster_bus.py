"""Refuses a new cluster on hosts if neither our rules, nor TLS, nor the user's network protect its bus.

A cluster is new until its servers have met. So the empty servers that an interrupted first deploy has started change
nothing. In doubt, it is not new: then the run goes on, with the warning of the host.
"""

from __future__ import annotations

from contextlib import closing

from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.errors import PlanError
from shardwright.model.unprotected_bus import unprotected_bus
from shardwright.model.wording import listed
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.firewall.wanted import NOT_FILTERED, exposes_bus
from shardwright.platforms.hosts.state.data_directories import awaits_mount
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.takeover.old_servers import old_servers
from shardwright.server.replies import is_outside_cluster
from shardwright.server.restore_access import is_restoring
from shardwright.spec.model import ServiceManager

ASK_SECONDS = 5.0


def refusal(hosts: RunHosts, *, tables_are_due: bool = False) -> PlanError | None:
    """The error if a host can't filter the bus of a new cluster; with `tables_are_due`, if it does not."""
    spec = hosts.access.spec
    if spec.tls is not None or spec.security.trusted_network or is_restoring(spec.security):
        return None
    seen = [host for host in hosts.included if host.seen is not None]
    doubtful = [host for host in seen if _is_doubtful(*host.blueprint_and_state, tables_are_due=tables_are_due)]
    if not doubtful or not _is_new(hosts):
        return None

    def obstacle(host: HostInspection) -> str:
        if unfiltered := host.blueprint_and_state[0].unfiltered:
            return unfiltered
        if tables_are_due:
            return "its nftables table is not loaded"
        return "its repositories offer no package nftables" if hosts.access.lacks_package(host, "nftables") else ""

    names_by_reason: dict[str, list[str]] = {}
    for host, reason in zip(doubtful, run_parallel(obstacle, doubtful), strict=True):
        if reason:
            names_by_reason.setdefault(reason, []).append(host.spec.name)
    if not names_by_reason:
        return None
    found = "; ".join(f"{listed(names)} can't filter it, as {reason}" for reason, names in names_by_reason.items())
    has_systemd = all(host.blueprint_and_state[0].manager is ServiceManager.SYSTEMD for host in seen)
    way = "install nftables there, so that  nft list tables  works" if has_systemd else "deploy with sudo and systemd"
    return unprotected_bus(found, way)


def refuse_before_start(hosts: RunHosts) -> None:
    """Decide again with what only the changes have shown: rules that did not load, and storage without data.

    Raises:
        PlanError: ``bus-unprotected``.
    """
    if not any(NOT_FILTERED in host.warnings.values() for host in hosts.included) or not _is_new(hosts):
        return
    # The later stages go by the run's own inspections, from before its changes.
    fresh = [HostInspection(host.spec) for host in hosts.included]
    run_parallel(hosts.access.look, fresh)
    if error := refusal(RunHosts(hosts.session, hosts.access, fresh), tables_are_due=True):
        raise error


def _is_doubtful(blueprint: Blueprint, state: HostState, *, tables_are_due: bool) -> bool:
    if not exposes_bus(blueprint):
        return False
    if blueprint.firewall is None:
        return bool(blueprint.unfiltered)
    if tables_are_due:
        return not state.firewall.table
    return blueprint.firewall.is_bus_only and not state.firewall.has_nft


def _is_new(hosts: RunHosts) -> bool:
    to_ask = set(hosts.session.environment.servers.nodes)  # also those on hosts that the run leaves out
    for blueprint, state in (host.seen for host in hosts.included if host.seen is not None):
        was_proved = any(saved.deployment for _, saved in state.saved_data)
        if was_proved or state.restoring or old_servers(blueprint, state) or awaits_mount(blueprint, state):
            return False
        for server in blueprint.servers:
            if is_running(server, state, blueprint.manager):
                continue
            to_ask.discard(server.seat)
            data = state.data_of(server.name)
            if data.held and not (data.mark and data.alone):
                return False
            if server.endpoint.port in state.adopted and not data.mark:  # its disk may not be mounted
                return False
    if not to_ask:
        return True
    with closing(hosts.session.transport()) as transport:
        answers = transport.ask(dict.fromkeys(sorted(to_ask), (("CLUSTER", "INFO"),)), timeout=ASK_SECONDS)
    return all(is_outside_cluster(answer) for answer in answers.values())
