"""Our rules in firewalld: rich rules in the zones that packets arrive in.

A zone, service or policy of our own would need a reload, and that discards everybody's runtime rules. So each rule is
added twice: to the runtime and to the permanent configuration. Rich rules have no comments. Ours have `PRIORITY`, and a
port of the cluster. The priority is positive, so the other rules of a zone come first.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from shardwright.platforms.hosts.firewall.rules import Opening, overlap

PRIORITY = 6379
RUNTIME, PERMANENT, OFFLINE = "runtime", "permanent", "offline"
"""The configurations. `OFFLINE` is the permanent one while firewalld is stopped."""
_BLOCK_LISTS = ("drop", "block")
_RULE = re.compile(
    rf'rule priority="{PRIORITY}" family="ipv[46]" source address="(?P<source>[^"]+)" '
    r'port port="(?P<first>\d+)(?:-(?P<last>\d+))?" protocol="tcp" accept'
)

Batches = dict[tuple[str, str], list[Opening]]
"""Rules by configuration and zone."""


@dataclass(slots=True)
class Zone:
    """A zone in one configuration. `rules` are those with `PRIORITY`, of all clusters."""

    configuration: str
    name: str
    interfaces: bool = False
    sources: list[str] = field(default_factory=list)
    rules: list[Opening] = field(default_factory=list)

    def receives(self, source: str) -> bool:
        """Whether packets from `source` may arrive here. Addresses that the user has blocked stay blocked."""
        if self.interfaces:
            return True
        return self.name not in _BLOCK_LISTS and any(_may_contain(bound, source) for bound in self.sources)


@dataclass(frozen=True, slots=True)
class Firewalld:
    """firewalld on a host. `default` is its default zone; empty if it is not active."""

    default: str = ""
    zones: tuple[Zone, ...] = ()

    @property
    def active(self) -> bool:
        """Whether it runs."""
        return bool(self.default)

    def missing(self, wanted: Collection[Opening]) -> Batches:
        """The rules to add; none if firewalld is not active."""
        found: Batches = {}
        for zone in self.zones if self.active else ():
            # NetworkManager binds interfaces only at runtime. After a reboot, they are in that zone again.
            forms = [other for other in self.zones if other.name == zone.name]
            there = set(zone.rules)
            for opening in wanted:
                needed = zone.name == self.default or any(form.receives(opening.source) for form in forms)
                if needed and opening not in there:
                    found.setdefault((zone.configuration, zone.name), []).append(opening)
        return found

    def surplus(self, ports: Collection[int], wanted: Collection[Opening]) -> Batches:
        """The rules to delete. `ports` are those that the cluster has, or had at the last deploy."""
        found: Batches = {}
        for zone in self.zones:
            if rules := [opening for opening in zone.rules if opening.first in ports and opening not in wanted]:
                found[zone.configuration, zone.name] = rules
        return found


def parse_zones(rows: Iterable[tuple[str, str]]) -> tuple[Zone, ...]:
    """The zones, from the lines of ``--list-all-zones``, each with its configuration."""
    zones: list[Zone] = []
    for configuration, line in rows:
        key, _, value = line.strip().partition(":")
        if line[:1].strip():
            zones.append(Zone(configuration, line.split()[0]))
        elif not zones:
            continue
        elif key == "interfaces":
            zones[-1].interfaces = bool(value.split())
        elif key == "sources":
            zones[-1].sources = value.split()
        elif match := _RULE.fullmatch(line.strip()):
            zones[-1].rules.append(Opening(match["source"], int(match["first"]), int(match["last"] or match["first"])))
    return tuple(zones)


def rich_rule(opening: Opening) -> str:
    """The rule as firewalld writes it."""
    family = "ipv6" if ":" in opening.source else "ipv4"
    return (
        f'rule priority="{PRIORITY}" family="{family}" source address="{opening.source}" '
        f'port port="{opening.ports()}" protocol="tcp" accept'
    )


def _may_contain(bound: str, source: str) -> bool:
    try:
        return overlap(bound, source)
    except ValueError:  # an ipset or a MAC address
        return True
