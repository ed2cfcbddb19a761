"""Who may connect to the hosts: the value of the section `firewall`."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class FirewallSpec:
    """IP addresses and networks, in their normal form.

    Attributes:
        clients: may reach all ports but the cluster bus. None if only the bus is filtered.
        metrics: may reach the exporters.
        members: count as hosts of the cluster, and may reach all ports.
        has_groups: whether some of these are the addresses of groups in the inventory.
    """

    clients: tuple[str, ...] | None
    metrics: tuple[str, ...] = ()
    members: tuple[str, ...] = ()
    has_groups: bool = False
