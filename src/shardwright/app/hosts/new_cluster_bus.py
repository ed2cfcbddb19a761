"""Refuses a new cluster on hosts if neither our rules, nor TLS, nor the user's network protect its bus.

A cluster is new until its servers have met. So the empty servers that an interrupted first deploy has started change
nothing. In doubt, it is not new: then the run goes on, with the warning of the host.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing

from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.errors import PlanError
from shardwright.model.unprotected_bus import unprotected_bus
from shardwright.model.wire import Silence
from shardwright.model.wording import listed
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.firewall.changes import rules_in_force
from shardwright.platforms.hosts.firewall.wanted import NOT_FILTERED
from shardwright.platforms.hosts.state.data_directories import awaits_mount
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.takeover.old_servers import old_servers
from shardwright.server.replies import parse_fields
from shardwright.server.restore_access import is_restoring
from shardwright.spec.model import ServiceManager

ASK_SECONDS = 5.0


def refusal(hosts: RunHosts, *, tables_are_due: bool = False) -> PlanError | None:
    """The error if a host can't filter the bus of a new cluster. With `tables_are_due`, also if it has not loaded its rules."""
    spec = hosts.access.spec
    if spec.tls is not None or spec.security.trusted_network or is_restoring(spec.security):
        return None
    seen = [host for host in hosts.included if host.seen is not None]
    names_by_reason: dict[str, list[str]] = {}
    for name, reason in _open_hosts(seen, tables_are_due=tables_are_due):
        names_by_reason.setdefault(reason, []).append(name)
    if not names_by_reason or not _is_new(hosts, seen):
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
    if not any(NOT_FILTERED in host.warnings.values() for host in hosts.included):
        return
    run_parallel(hosts.access.look, hosts.included)
    if error := refusal(hosts, tables_are_due=True):
        raise error


def _open_hosts(hosts: Iterable[HostInspection], *, tables_are_due: bool) -> Iterator[tuple[str, str]]:
    for host in hosts:
        blueprint, state = host.blueprint_and_state
        if blueprint.unfiltered:
            yield host.spec.name, blueprint.unfiltered
        elif tables_are_due and blueprint.firewall is not None and rules_in_force(blueprint, state) is None:
            yield host.spec.name, "its nftables table is not loaded"


def _is_new(hosts: RunHosts, seen: Iterable[HostInspection]) -> bool:
    to_ask = set(hosts.session.environment.servers.nodes)  # also those on hosts that the run leaves out
    for host in seen:
        blueprint, state = host.blueprint_and_state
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
    for answer in answers.values():
        if isinstance(answer, Silence) or not isinstance(answer[0], bytes):
            return False
        fields = parse_fields(answer[0].decode(errors="replace"))
        if fields.get("cluster_known_nodes") != "1" or fields.get("cluster_slots_assigned") != "0":
            return False
    return True
