"""`FirewallState`: the firewalls of a host, from the output of `firewall_look.sh`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from shardwright.platforms.hosts.firewall.firewalld import Firewalld, parse_zones
from shardwright.platforms.hosts.firewall.rules import Rules
from shardwright.platforms.hosts.firewall.table import recorded_rules
from shardwright.platforms.hosts.firewall.ufw import Ufw, parse_rules


class Peer(NamedTuple):
    """An address that is connected to one of our ports, or was a moment ago."""

    address: str
    port: int
    established: bool


@dataclass(frozen=True, slots=True)
class FirewallState:
    """The firewalls of a host. It is empty if the host is to have no rules, and no deploy has left any.

    Attributes:
        has_nft: whether the program nft is installed.
        nft_refusal: why we can't use nftables, in the words of nft if there is one; empty if nothing is known.
        table: the lines of our table in the kernel; empty if it is not loaded.
        recorded: the rules in our file; None if there is none.
        enabled: whether our unit starts at boot.
        called: the addresses to which our servers have opened connections.
        ssh: the addresses of both ends of our ssh connection, client first, as the host sees them; empty if unknown.
        failures: what firewalld and ufw said if they could not be asked.
    """

    has_nft: bool = False
    nft_refusal: str = ""
    table: tuple[str, ...] = ()
    recorded: Rules | None = None
    enabled: bool = False
    firewalld: Firewalld = field(default_factory=Firewalld)
    ufw: Ufw = field(default_factory=Ufw)
    peers: tuple[Peer, ...] = ()
    called: tuple[str, ...] = ()
    ssh: tuple[str, ...] = ()
    failures: tuple[str, ...] = ()


def parse_firewall(rows: Iterable[Sequence[str]], peers: Iterable[Peer], called: Iterable[str] = ()) -> FirewallState:
    """The state from rows of a key and a text. Ignores what it can't read."""
    pairs = [(row[0], row[1]) for row in rows]
    last = dict(pairs)

    def texts(wanted: str) -> tuple[str, ...]:
        return tuple(text for key, text in pairs if key == wanted)

    zones = parse_zones((key.removeprefix("zones-"), text) for key, text in pairs if key.startswith("zones-"))
    return FirewallState(
        has_nft="nft" in last,
        nft_refusal=" ".join(last.get("nft-refused", "").split()),
        table=texts("table"),
        recorded=recorded_rules(last.get("record", "")),
        enabled="enabled" in last,
        firewalld=Firewalld(last.get("default-zone", ""), zones),
        ufw=Ufw("Status: active" in texts("ufw"), "ufw-without-ipv6" not in last, parse_rules(texts("ufw-rule"))),
        peers=tuple(peers),
        called=tuple(called),
        ssh=tuple(last.get("ssh", "").split()[0:3:2]),
        failures=texts("failed"),
    )
