"""The fields of `firewall`: types and allowed values."""

from __future__ import annotations

import re
from ipaddress import IPv6Address, ip_interface
from typing import Annotated

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema

from shardwright.spec.schema.section import Section
from shardwright.spec.values.names import quoted, refuse

_WANTED = "an IP address, or a network such as 192.0.2.0/24"
_EVERYONE = ("any", "all", "anywhere", "*")
GROUP = "group:"
"""Begins an item that was written as ``{group: NAME}``, until `firewall.check` replaces it with addresses."""
_GROUP_SCHEMA = {
    "type": "object",
    "properties": {"group": {"type": "string", "description": "a group of the inventory that gives the hosts"}},
    "required": ["group"],
    "additionalProperties": False,
}


def _group_as_text(item: object) -> object:
    if not isinstance(item, dict):
        return item
    if item.keys() != {"group"} or not isinstance(item["group"], str):
        raise refuse("firewall-source-malformed", "another map", "{group: NAME}", "write one item for each group")
    return GROUP + item["group"]


def _source_or_group(text: str) -> str:
    return text if text.startswith(GROUP) else normal_source(text)


def _hint(text: str) -> str:
    if text.lower() in _EVERYONE:
        return "for everyone, write 0.0.0.0/0"
    if re.fullmatch(r"[A-Za-z_][\w-]{0,62}", text, re.ASCII):
        return f"write addresses, and no names; for a group of the inventory, write  {{group: {text}}}"
    return "write one item for each, and no names"


def normal_source(text: str) -> str:
    """An address or network in its normal form. A network of one address becomes that address."""
    try:
        given = ip_interface(text)
    except ValueError:
        raise refuse("firewall-source-malformed", quoted(text), _WANTED, _hint(text)) from None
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


Source = Annotated[
    str,
    BeforeValidator(_group_as_text),
    AfterValidator(_source_or_group),
    WithJsonSchema({"anyOf": [{"type": "string"}, _GROUP_SCHEMA]}),
]


class FirewallSection(Section):
    """Who may connect, besides the hosts of the cluster. With only `members`, nothing but the cluster bus is filtered."""

    clients: list[Source] = Field(
        default=[], description="addresses and networks of the clients, such as [192.0.2.0/24]"
    )
    metrics: list[Source] = Field(default=[], description="addresses and networks that may reach only the exporters")
    members: list[Source] = Field(default=[], description="other addresses that the hosts connect from")
