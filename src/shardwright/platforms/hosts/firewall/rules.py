"""`Rules`: the ports of one cluster on one host, and who may reach them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cache
from ipaddress import ip_network
from typing import NamedTuple


class Opening(NamedTuple):
    """A source that may reach a range of TCP ports. One rule of firewalld or ufw."""

    source: str
    first: int
    last: int

    def ports(self, dash: str = "-") -> str:
        """The port, or the range with `dash` between its ends."""
        return str(self.first) if self.first == self.last else f"{self.first}{dash}{self.last}"

    def __str__(self) -> str:
        return f"{self.ports()} from {self.source}"


@dataclass(frozen=True, slots=True)
class Rules:
    """Ports and sources, all sorted. A source is an IP address or a network.

    `members` may reach all ports, `clients` all but `bus_ports`, and `metrics` only `metrics_ports`.

    Attributes:
        learned: further addresses of members, which a deploy has seen and `cluster.yml` does not have.
        destinations: the host's addresses on which the ports are closed; empty for all of them.
    """

    client_ports: tuple[int, ...] = ()
    metrics_ports: tuple[int, ...] = ()
    bus_ports: tuple[int, ...] = ()
    members: tuple[str, ...] = ()
    clients: tuple[str, ...] = ()
    metrics: tuple[str, ...] = ()
    learned: tuple[str, ...] = ()
    destinations: tuple[str, ...] = ()

    @property
    def is_bus_only(self) -> bool:
        """Whether these are the default rules, which close only the cluster bus."""
        return not self.client_ports

    @property
    def member_sources(self) -> tuple[str, ...]:
        """Who may reach all ports."""
        return in_order((*self.members, *self.learned)) if self.learned else self.members

    @property
    def ports(self) -> tuple[int, ...]:
        """All ports."""
        return tuple(sorted((*self.client_ports, *self.metrics_ports, *self.bus_ports)))

    def sources_of(self, port: int) -> tuple[str, ...]:
        """Who may reach `port`, which is one of `ports`."""
        if port in self.bus_ports:
            return self.member_sources
        return (*self.member_sources, *self.clients, *(self.metrics if port in self.metrics_ports else ()))

    def admits(self, address: str, port: int) -> bool:
        """Whether `address` may reach `port`. Other ports than ours are not closed to anybody."""
        return port not in self.ports or covers(self.sources_of(port), address)

    def openings(self) -> tuple[Opening, ...]:
        """The rules for a firewall that rejects everything else. The default rules leave it alone."""
        if self.is_bus_only:
            return ()
        kinds = (self.client_ports, self.metrics_ports, self.bus_ports)
        ranges = (ends for ports in kinds for ends in port_ranges(ports))
        found = (Opening(source, first, last) for first, last in ranges for source in self.sources_of(first))
        return tuple(dict.fromkeys(found))

    def with_members(self, members: Iterable[str]) -> Rules:
        """These rules with more members."""
        return replace(self, members=in_order((*self.members, *members)))

    def with_learned(self, addresses: Iterable[str]) -> Rules:
        """These rules with more addresses of members, apart from those that they admit already."""
        unknown = (address for address in addresses if not covers(self.members, address))
        return replace(self, learned=in_order((*self.learned, *unknown)))

    def with_ports_of(self, earlier: Rules, reused: Collection[int] = ()) -> Rules:
        """These rules with the ports that only `earlier` has, except those that are `reused` for something else."""

        def both(ours: tuple[int, ...], theirs: tuple[int, ...]) -> tuple[int, ...]:
            return tuple(sorted({*ours, *(port for port in theirs if port not in (*self.ports, *reused))}))

        if self.is_bus_only:
            return replace(self, bus_ports=both(self.bus_ports, earlier.bus_ports))
        return replace(
            self,
            client_ports=both(self.client_ports, earlier.client_ports),
            metrics_ports=both(self.metrics_ports, earlier.metrics_ports),
            bus_ports=both(self.bus_ports, earlier.bus_ports),
        )


def covers(sources: Iterable[str], address: str) -> bool:
    """Whether `address` is in one of `sources`."""
    return any(overlap(source, address) for source in sources)


def overlap(one: str, other: str) -> bool:
    """Whether two sources have an address in common."""
    first, second = ip_network(one, strict=False), ip_network(other, strict=False)
    return first.version == second.version and first.overlaps(second)


def in_order(sources: Iterable[str]) -> tuple[str, ...]:
    """Sources in the order of their addresses, each once.

    Raises:
        ValueError: one is neither an address nor a network.
    """
    return tuple(sorted(set(sources), key=_position))


@cache  # each host has the addresses of all hosts
def _position(source: str) -> tuple[int, int, int]:
    network = ip_network(source)
    return network.version, int(network.network_address), network.prefixlen


def port_ranges(ports: Iterable[int]) -> Iterator[tuple[int, int]]:
    """First and last port of each run of consecutive ports."""
    every = set(ports)
    for first in sorted(port for port in every if port - 1 not in every):
        last = first
        while last + 1 in every:
            last += 1
        yield first, last


def ports_text(ports: Iterable[int]) -> str:
    """Ports as people write them: ``6379-6381, 26379``."""
    return ", ".join(Opening("", first, last).ports() for first, last in port_ranges(ports))
