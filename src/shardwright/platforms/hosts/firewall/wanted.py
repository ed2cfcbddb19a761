"""What `cluster.yml` asks of the firewall of one host: its rules, and the files that load them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cache
from ipaddress import ip_address

from shardwright.engines.coordinator import coordinator_port, has_coordinator
from shardwright.model.placement import NeededPorts
from shardwright.platforms.hosts.blueprint.model import Blueprint, File, Instance, PackageSource
from shardwright.platforms.hosts.firewall.rules import Rules, in_order, ports_text
from shardwright.platforms.hosts.firewall.state import FirewallState
from shardwright.rendering import render
from shardwright.spec.inventory import is_ip
from shardwright.spec.model import ClusterSpec, HostSpec, ServiceManager, Transport
from shardwright.spec.model.sidecars import Listen

NOT_FILTERED = "bus-not-filtered"
"""The code of the warning about a host without the default rules."""
_COORDINATOR = "search coordinator"


@dataclass(frozen=True, slots=True)
class Names:
    """The names and paths of a cluster's firewall on a host. An earlier deploy may have left them.

    Attributes:
        tag: name of the nftables table, and comment of the rules in ufw.
        table_file: the table, for ``nft -f``.
        proof_file: exists if no rule has changed since a deploy proved that members get through.
        unit: loads the table at boot.
        drop_in: loads it again after nftables.service has flushed all tables.
    """

    tag: str
    table_file: str
    proof_file: str
    unit: str
    drop_in: str

    @classmethod
    def of(cls, blueprint: Blueprint) -> Names:
        """The names for the cluster of `blueprint`."""
        tag, directory = f"shardwright-{blueprint.cluster}", blueprint.certificate.rpartition("/")[0]
        return cls(
            tag,
            f"{directory}/firewall.nft",
            f"{directory}/firewall.proved",
            f"{tag}-firewall.service",
            f"/etc/systemd/system/nftables.service.d/{tag}.conf",
        )

    @property
    def unit_file(self) -> str:
        """The path of `unit`."""
        return f"/etc/systemd/system/{self.unit}"

    @property
    def paths(self) -> tuple[str, ...]:
        """All files."""
        return self.unit_file, self.drop_in, self.proof_file, self.table_file


def with_rules(spec: ClusterSpec, blueprint: Blueprint) -> Blueprint:
    """The blueprint with the rules for its host, if it is to have any. Leaving hosts are members, too."""
    rules = _rules(spec, blueprint)
    if rules is None:
        return blueprint
    if rules.is_bus_only and blueprint.manager is not ServiceManager.SYSTEMD:
        return replace(blueprint, unfiltered="the deploy can't use root and systemd there")
    # Behind NAT, the links between the servers of one host go through the router, too.
    linked = (host for host in spec.hosts if host.name != blueprint.host or (host.announce and host.ports[1:]))
    return replace(blueprint, firewall=rules, linked_hosts=tuple((host.name, _addresses(host)) for host in linked))


def as_far_as_possible(blueprint: Blueprint, state: FirewallState) -> Blueprint:
    """The blueprint without the default rules, if its host turns out to be unable to load them."""
    if blueprint.firewall is None or not blueprint.firewall.is_bus_only:
        return blueprint
    if state.nft_refusal:
        return replace(blueprint, firewall=None, unfiltered=f"it can't use nftables ({state.nft_refusal})")
    if not state.has_nft and not installs_nft(blueprint):
        return replace(blueprint, firewall=None, unfiltered="it lacks the package nftables")
    return blueprint


def exposes_bus(blueprint: Blueprint) -> bool:
    """Whether other hosts could reach a cluster bus there. If not, default rules are only for the search coordinator."""
    has_bus = any(instance.endpoint.bus_port for instance in blueprint.instances)
    return has_bus and any(not listener.ip.is_loopback for listener in blueprint.listeners)


def installs_nft(blueprint: Blueprint) -> bool:
    """Whether a deploy installs nft if it is missing. With a bundle, the host may have no repository."""
    return isinstance(blueprint.engine.source, PackageSource)


def _rules(spec: ClusterSpec, blueprint: Blueprint) -> Rules | None:
    if spec.firewall is None and spec.security.trusted_network:
        return None
    ports = _ports(spec, blueprint)
    hosts = [address for host in spec.hosts for address in _addresses(host)]
    members = in_order((*hosts, *(spec.firewall.members if spec.firewall is not None else ())))
    bus_ports = tuple(sorted((*ports["cluster bus"], *ports[_COORDINATOR])))
    if spec.firewall is None or spec.firewall.clients is None:
        if ports[_COORDINATOR]:  # it listens on all addresses, whatever the servers do
            return Rules(bus_ports=bus_ports, members=members)
        if not exposes_bus(blueprint):
            return None
        listening = [listener.ip for listener in blueprint.listeners if not listener.ip.is_loopback]
        # On another address of the host, the same port may belong to another deployment or program.
        destinations = () if any(ip.is_unspecified for ip in listening) else in_order(map(str, listening))
        return Rules(bus_ports=bus_ports, members=members, destinations=destinations)
    return Rules(
        client_ports=tuple(sorted(port for kind in ("client", "Sentinel", "haproxy") for port in ports[kind])),
        metrics_ports=tuple(sorted(ports["exporter"])),
        bus_ports=bus_ports,
        members=members,
        clients=in_order(spec.firewall.clients),
        metrics=in_order(spec.firewall.metrics),
    )


def needed_ports(spec: ClusterSpec, blueprint: Blueprint) -> tuple[NeededPorts, ...]:
    """The ports that users must open themselves; empty if the deploy does that, or if no other host can connect."""
    opens_ports = spec.firewall is not None and spec.firewall.clients is not None
    if opens_ports or all(listener.ip.is_loopback for listener in blueprint.listeners):
        return ()
    control = ", this machine" if spec.transport is Transport.DIRECT else ""
    sources = {
        "client": f"clients, the cluster's hosts{control}",
        "cluster bus": "only the cluster's hosts",
        _COORDINATOR: "only the cluster's hosts",
        "Sentinel": f"clients, the cluster's hosts{control}",
        "haproxy": f"clients{control}",
        "exporter": "Prometheus",
    }
    ports = _ports(spec, blueprint)
    return tuple(NeededPorts(ports_text(ports[kind]), kind, sources[kind]) for kind in sources if ports[kind])


def service_files(blueprint: Blueprint) -> tuple[File, ...]:
    """The unit and the drop-in."""
    names = Names.of(blueprint)
    services = " ".join(one.service for one in (*blueprint.instances, *blueprint.sidecars))
    values = {"cluster": blueprint.cluster, "table_file": names.table_file, "services": services}
    templates = {names.unit_file: "firewall/load.service.j2", names.drop_in: "firewall/nftables.conf.j2"}
    return tuple(File(path, render(template, values), "root", "root", "0644") for path, template in templates.items())


def _addresses(host: HostSpec) -> tuple[str, ...]:
    """The addresses that other hosts may see when this one connects."""
    return _ips_among(host.addresses)


@cache
def _ips_among(addresses: tuple[str, ...]) -> tuple[str, ...]:
    """Cached, because the rules of each host name all others."""
    return tuple(str(ip_address(address)) for address in addresses if is_ip(address))


def _ports(spec: ClusterSpec, blueprint: Blueprint) -> dict[str, list[int]]:
    """The ports that other hosts can connect to, by their purpose."""
    found: dict[str, list[int]] = {kind: [] for kind in ("client", "cluster bus", "Sentinel", "haproxy", "exporter")}
    for instance in blueprint.instances:
        found["client" if instance in blueprint.servers else "Sentinel"] += instance.client_ports
        found["cluster bus"] += filter(None, [instance.endpoint.bus_port])
    servers = blueprint.servers if has_coordinator(spec.modules) else ()
    found[_COORDINATOR] = [coordinator_port(server.client_ports[-1]) for server in servers]  # the last is that of TLS
    for kind, instance in _reachable_sidecars(spec, blueprint):
        found[kind] += instance.client_ports
    return found


def _reachable_sidecars(spec: ClusterSpec, blueprint: Blueprint) -> Iterator[tuple[str, Instance]]:
    for kind, sidecar in (("exporter", spec.exporter), ("haproxy", spec.haproxy)):
        if sidecar is not None and sidecar.listen is Listen.HOST:
            yield from ((kind, instance) for instance in blueprint.sidecars if kind in instance.process)
