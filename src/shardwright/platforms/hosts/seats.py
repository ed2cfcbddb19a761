"""The seats that `cluster.yml` declares on hosts, and their addresses. Each client port of a host is one seat.

A Sentinel without a server has a seat of its own.
"""

from __future__ import annotations

from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.spec.model import ClusterSpec, HostSpec


def seats_of(spec: ClusterSpec) -> tuple[Seat, ...]:
    """All seats, in the order of the hosts and their ports."""
    return tuple(endpoints_of(spec))


def endpoints_of(spec: ClusterSpec) -> dict[Seat, Endpoint]:
    """The announced IP address and the ports of each seat, in the same order."""
    offset = spec.tls.port_offset if spec.tls is not None else 0
    return {
        _seat(host, port, spec.primary_zone): Endpoint(
            host.announced, port, port + spec.bus_offset, port + offset if offset else 0, behind_nat=bool(host.announce)
        )
        for host in spec.hosts
        for port in (*host.ports, *host.serverless_ports)
    }


class HostAddresses:
    """`ports.Addresses` for the hosts of a spec."""

    def __init__(self, spec: ClusterSpec) -> None:
        self._endpoints = endpoints_of(spec)

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Addresses.endpoint`."""
        try:
            return self._endpoints[seat]
        except KeyError:
            raise ObservationError(
                "address-unknown",
                f"{seat} has no address: cluster.yml names no server of that name",
                hint="put its host back into cluster.yml, with its address and port",
            ) from None


def _seat(host: HostSpec, port: int, primary_zone: str) -> Seat:
    return Seat(
        f"{host.name}:{port}",
        host.name,
        host.zone,
        host.rack,
        host.leaving,
        serverless=port not in host.ports,
        in_primary_zone=bool(primary_zone) and host.zone == primary_zone,
    )
