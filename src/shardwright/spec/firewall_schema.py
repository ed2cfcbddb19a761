"""The fields of `firewall`: types and allowed values. Rules between fields are in `firewall`."""

from __future__ import annotations

from ipaddress import IPv6Address, ip_interface
from typing import Annotated

from pydantic import AfterValidator, Field

from shardwright.spec.names import quoted, refuse
from shardwright.spec.section import Section

_WANTED = "an IP address, or a network such as 192.0.2.0/24"
_EVERYONE = ("any", "all", "anywhere", "*")


def _source(text: str) -> str:
    """An address or network in its normal form. A network of one address becomes that address."""
    try:
        given = ip_interface(text)
    except ValueError:
        hint = "for everyone, write 0.0.0.0/0" if text.lower() in _EVERYONE else "write one item for each, and no names"
        raise refuse("firewall-source-malformed", quoted(text), _WANTED, hint) from None
    address, network = given.ip, given.network
    if "%" in text:
        raise refuse("firewall-source-malformed", quoted(text), _WANTED, "leave out the zone id")
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        raise refuse("firewall-source-malformed", quoted(text), _WANTED, f"write it as IPv4: {address.ipv4_mapped}")
    if address != network.network_address:
        raise refuse("firewall-source-malformed", quoted(text), _WANTED, f"write {network} or {address}")
    if address.is_unspecified and network.num_addresses == 1:
        raise refuse("firewall-source-malformed", quoted(text), _WANTED, f"for everyone, write {address}/0")
    return str(address if network.num_addresses == 1 else network)


Source = Annotated[str, AfterValidator(_source)]


class FirewallSection(Section):
    """Who may connect, besides the hosts of the cluster."""

    clients: list[Source] = Field(description="addresses and networks of the clients, such as [192.0.2.0/24]")
    metrics: list[Source] = Field(default=[], description="addresses and networks that may reach only the exporters")
    members: list[Source] = Field(default=[], description="other addresses that the hosts connect from")
