"""A second nftables table, with which a deploy tries new rules for the bus before they are in force. Pure.

It drops only the first packet of a new connection, so the links of running servers stay, however short their node
timeout is. And the kernel ends it by a timeout, so it does no harm if the run is killed.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterable

from shardwright.model.hazard_kind import HazardKind
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.firewall import changes
from shardwright.platforms.hosts.firewall.rules import Rules, in_order
from shardwright.platforms.hosts.firewall.table import matches
from shardwright.platforms.hosts.firewall.wanted import Names
from shardwright.platforms.hosts.state.model import HostState

_PATH = "PATH=$PATH:/usr/sbin:/sbin"


def rules_to_try(blueprint: Blueprint, state: HostState, allowed: Collection[str] = ()) -> Rules | None:
    """The rules at the end of a deploy, if they may keep somebody from the bus who reaches it now."""
    if blueprint.firewall is None or not blueprint.firewall.bus_ports:
        return None
    kept = () if HazardKind.LOCKS_OUT_CLIENTS in allowed else changes.connected_former_members(blueprint, state)
    rules, earlier = changes.final_rules(blueprint, state, kept), changes.rules_in_force(blueprint, state)
    if earlier is not None and set(earlier.member_sources) <= set(rules.member_sources):
        return None
    return rules


def start_script(blueprint: Blueprint, rules: Rules, seconds: float) -> str:
    """A script that loads the table for at most so many seconds."""
    name = _name(blueprint)
    ports = ", ".join(f"{port} timeout {seconds:.0f}s" for port in rules.bus_ports)
    jump = "tcp dport @ports tcp flags & (syn | ack) == syn jump members"
    jumps = [f"{match} {jump}" for match in matches("daddr", rules.destinations)] or [jump]
    lines = (
        f"table inet {name}",
        f"delete table inet {name}",
        f"table inet {name} {{",
        f"set ports {{ type inet_service; flags timeout; elements = {{ {ports} }}; }}",
        "set dropped4 { type ipv4_addr; flags dynamic; size 256; }",
        "set dropped6 { type ipv6_addr; flags dynamic; size 256; }",
        "chain input {",
        "type filter hook input priority -1; policy accept;",
        'iif "lo" return',
        *jumps,
        "}",
        "chain members {",
        *(f"{match} return" for match in matches("saddr", rules.member_sources)),
        "add @dropped4 { ip saddr }",
        "add @dropped6 { ip6 saddr }",
        "drop",
        "}",
        "}",
    )
    return f'{_PATH}\nprintf \'%s\\n\' {shlex.join(lines)} >"$1/trial.nft" && nft -f "$1/trial.nft"'


def end_script(blueprint: Blueprint) -> str:
    """A script that deletes the table, after it has printed what `dropped_sources` reads."""
    name = shlex.quote(_name(blueprint))
    return (
        f"{_PATH}\nnft list set inet {name} dropped4; nft list set inet {name} dropped6; nft delete table inet {name}"
    )


def dropped_sources(lines: Iterable[str]) -> tuple[str, ...]:
    """The addresses whose connections the table has dropped."""
    elements = re.findall(r"elements = \{([^}]*)\}", " ".join(lines))
    return in_order(address for listing in elements for address in listing.replace(",", " ").split())


def _name(blueprint: Blueprint) -> str:
    """No cluster has a dot in its name, so this is not the table of another one."""
    return f"{Names.of(blueprint).tag}.trial"
