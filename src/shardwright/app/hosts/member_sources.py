"""Finds the addresses from which members really connect to each other, and admits them to the cluster bus.

Behind NAT, or with several interfaces, they are not those of `cluster.yml`, and only the far end can tell. The default
rules leave its client port open, so a host asks there. It does so only if its links don't come from its own address.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.model.placement import PlaceForecast
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.control.cluster_bus import sources_seen_by
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.firewall import changes


def admit(hosts: RunHosts, targets: Sequence[HostInspection]) -> list[str]:
    """Add these addresses to the tables of the `targets` whose servers run. Returns the names of those with new rules."""
    missing = _missing_sources(hosts, targets)
    hosts.change("Admit members", lambda host: _changes(host, missing.get(host.spec.name, {})))
    run_parallel(hosts.access.look, [host for host in hosts.included if host.spec.name in missing])
    return list(missing)


def announced(hosts: RunHosts, places: Sequence[PlaceForecast]) -> list[PlaceForecast]:
    """For a preview: the forecasts with the changes of `admit`, as far as servers run and can be asked."""
    missing = _missing_sources(hosts, hosts.included)
    texts = {
        host.spec.name: [change.text for change in _changes(host, missing.get(host.spec.name, {}))]
        for host in hosts.included
    }
    return [replace(place, changes=(*place.changes, *texts[place.place])) for place in places]


def _changes(host: HostInspection, sources: dict[str, str]) -> list[Change]:
    if not sources:
        return []
    return [Change(Stage.FIREWALL, *changes.admission(*host.blueprint_and_state, sources))]


def _missing_sources(hosts: RunHosts, asked: Sequence[HostInspection]) -> dict[str, dict[str, str]]:
    """By the name of a host: the members that its rules don't admit, each with the address that it sees of them."""
    seen = [host for host in hosts.included if host.seen is not None]
    unlinked = {host.spec.name: changes.unlinked_hosts(*host.blueprint_and_state) for host in asked if _can_ask(host)}

    def ask(source: HostInspection) -> dict[str, str]:
        targets = [host for host in seen if source.spec.name in unlinked.get(host.spec.name, ())]
        return sources_seen_by(hosts.access.shell, source, targets, hosts.access.spec.security.login) if targets else {}

    answers = run_parallel(ask, seen)
    missing = {}
    for target in seen:
        name = target.spec.name
        addresses = {
            source.spec.name: found[name] for source, found in zip(seen, answers, strict=True) if name in found
        }
        if addresses and (strangers := changes.not_admitted(*target.blueprint_and_state, addresses)):
            missing[name] = strangers
    return missing


def _can_ask(host: HostInspection) -> bool:
    rules = host.seen[0].firewall if host.seen is not None else None
    return rules is not None and rules.is_bus_only
