"""What to do about members of a deployment that its inventory no longer has. Pure.

Someone who deletes a host from a spec decides to remove it. An inventory also loses hosts by accident: a tag changes,
or a cloud's API leaves out a stopped machine. So a missing host is never removed without a second, explicit word.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from shardwright.errors import PlanError
from shardwright.model.endpoint import host_port
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.spec.model import ClusterSpec

Address = tuple[str, int]
"""IP address and client port."""


@dataclass(frozen=True, slots=True)
class Vanished:
    """A server that the others still know. `role` is in words; `down` is true if all others take it for failed."""

    address: Address
    role: str
    down: bool

    def __str__(self) -> str:
        return f"{host_port(*self.address)} ({self.role}, {'down' if self.down else 'running'})"


def inventory_addresses(spec: ClusterSpec) -> frozenset[Address] | None:
    """The addresses of all servers, if an inventory gave the hosts; otherwise None."""
    if not spec.from_inventory:
        return None
    offsets = (0, spec.tls.port_offset) if spec.tls is not None else (0,)
    servers = ((host.announced, port) for host in spec.hosts for port in host.ports)
    return frozenset((address, port + offset) for address, port in servers for offset in offsets)


def refuse_running(servers: Sequence[Vanished]) -> None:
    """Refuse to go on while a vanished server runs. No consent helps: it must hand over its data first.

    Raises:
        PlanError: ``host-vanished``.
    """
    if all(server.down for server in servers):
        return
    lines = "".join(f"\n- {server}" for server in servers)
    raise PlanError(
        "host-vanished",
        f"the inventory no longer has these servers, but they are still members and hold data:{lines}",
        hint="put their hosts back into the group. To remove a host, set shardwright_leaving to true there, deploy, "
        "and then take it out. If it has just died, wait until the others take it for failed, and run again",
    )


def hazard_of(server: Vanished) -> Hazard:
    """The hazard of going on without a server that is down."""
    text = (
        f"the inventory no longer has {server}; it would be removed, with the data that it holds. If its host is not "
        "lost for good, put it back into the group"
    )
    return Hazard(HazardKind.FORGETS_HOST, host_port(*server.address), text)
