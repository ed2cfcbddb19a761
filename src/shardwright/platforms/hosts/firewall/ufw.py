"""Our rules in ufw. They have the cluster's tag as their comment.

ufw replaces a rule if a new one differs only in its action or comment. So we add none where somebody else has one for
the same source and ports.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from shardwright.platforms.hosts.firewall.rules import Opening

_TUPLE = re.compile(
    r"### tuple ### (?!route:)\S+ tcp (?P<first>\d+)(?::(?P<last>\d+))? (?:0\.0\.0\.0|::)/0 any (?P<source>\S+) in"
    r"(?: comment=(?P<comment>[0-9a-f]*))?"
)


@dataclass(frozen=True, slots=True)
class Ufw:
    """ufw on a host. `rules` are those of the form that we write, each with its comment in hexadecimal."""

    active: bool = False
    ipv6: bool = True
    rules: tuple[tuple[Opening, str], ...] = ()

    def ours(self, tag: str) -> list[Opening]:
        """The rules with the comment `tag`."""
        return [opening for opening, comment in self.rules if comment == tag.encode().hex()]

    def missing(self, wanted: Iterable[Opening]) -> list[Opening]:
        """The rules to add; none if ufw is not active."""
        there = dict(self.rules)
        return [opening for opening in wanted if self.active and opening not in there]

    def surplus(self, tag: str, wanted: Collection[Opening]) -> list[Opening]:
        """The rules to delete."""
        return [opening for opening in self.ours(tag) if opening not in wanted]


def parse_rules(tuples: Iterable[str]) -> tuple[tuple[Opening, str], ...]:
    """`Ufw.rules`, from the lines with which ufw describes its rules in user.rules and user6.rules."""
    matches = filter(None, (_TUPLE.fullmatch(line.strip()) for line in tuples))
    return tuple(
        (Opening(match["source"], int(match["first"]), int(match["last"] or match["first"])), match["comment"] or "")
        for match in matches
    )


def arguments(openings: Iterable[Opening]) -> list[str]:
    """Source and ports of each rule, for `firewall.sh`."""
    return [word for opening in openings for word in (opening.source, opening.ports(":"))]
