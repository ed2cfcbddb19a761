"""The address of a server (`Endpoint`) and its identity (`NodeId`). An address never serves as identity.

Only transports, `ports.Addresses` and the platforms use endpoints; all other code uses seats.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NewType

NodeId = NewType("NodeId", str)
"""The node ID that a server generates for itself: 40 hexadecimal digits."""


@dataclass(frozen=True, slots=True, order=True)
class Endpoint:
    """Address of one server: host (name or IP, IPv6 without brackets), client port and bus port (TCP, 1-65535).

    `tls_port` is the client port for TLS if it differs from `port`, else 0. `by_name` is true if other servers
    know it by the name in `host`, which this machine must not look up. `exposed` is true if all servers have this
    `port`, but may list the one that clients outside Kubernetes use. `behind_nat` is true if the server
    listens on another address than `host`.
    """

    host: str
    port: int
    bus_port: int
    tls_port: int = 0
    by_name: bool = False
    exposed: bool = False
    behind_nat: bool = False

    @property
    def peer_port(self) -> int:
        """The client port that other nodes know the server by if the cluster bus is encrypted; `port` without TLS."""
        return self.tls_port or self.port

    def __str__(self) -> str:
        return host_port(self.host, self.port)


def host_port(host: str, port: int) -> str:
    """``10.0.0.3:6379``, with brackets around an IPv6 address; empty if the host is unknown."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}" if host else ""
