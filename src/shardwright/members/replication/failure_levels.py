"""Failure domains (host, rack, zone), taken from the labels of the seats."""

from __future__ import annotations

from collections.abc import Callable

from shardwright.model.seat import Seat
from shardwright.model.servers import Servers

Label = Callable[[Seat], str]

FEWEST_DOMAINS = 3
"""With fewer, one domain has half of the votes, and nothing fails over without it."""
LEVELS: tuple[tuple[str, Label], ...] = (
    ("host", lambda node: node.host),
    ("rack", lambda node: f"{node.zone}/{node.rack}" if node.rack else ""),
    ("zone", lambda node: node.zone),
)


def labelled_levels(servers: Servers) -> tuple[tuple[str, Label, tuple[str, ...]], ...]:
    """The levels at which every server has a label.

    Each has a name, a function that gives the label of a seat, and all its domains in order.
    """
    found = []
    for name, label in LEVELS:
        domains = tuple(sorted({label(node) for node in servers.nodes}))
        if "" not in domains:
            found.append((name, label, domains))
    return tuple(found)


def spread_levels(servers: Servers) -> frozenset[str]:
    """The levels at which the servers are in several domains."""
    return frozenset(level for level, _, domains in labelled_levels(servers) if len(domains) > 1)
