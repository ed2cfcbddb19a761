"""The nftables table that drops strangers' packets to our ports, as a file for ``nft -f``.

It is written as ``nft list table`` prints it, so that both can be compared line by line. nft would merge networks in a
set, so only single addresses are in sets. A comment in the file records the rules for the next deploy.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence

from shardwright.model.stored_json import Stored
from shardwright.platforms.hosts.firewall.rules import Rules, in_order
from shardwright.rendering import render

RECORD = "# rules 1 "
"""Starts the comment with the rules. The number is that of its format."""


def table_text(name: str, rules: Rules) -> str:
    """The file. It replaces the table in one step."""
    record = {
        "client_ports": rules.client_ports,
        "metrics_ports": rules.metrics_ports,
        "bus_ports": rules.bus_ports,
        "members": rules.members,
        "clients": rules.clients,
        "metrics": rules.metrics,
    }
    record |= {key: value for key, value in (("learned", rules.learned), ("destinations", rules.destinations)) if value}
    values = {"name": name, "record": RECORD + json.dumps(record), "lines": list(_lines(name, rules))}
    return render("firewall/table.nft.j2", values)


def recorded_rules(comment: str) -> Rules | None:
    """The rules in the comment of a file; None if it is missing or damaged."""
    try:
        record = Stored.parse(comment.removeprefix(RECORD))
        port_lists = (record[key] for key in ("client_ports", "metrics_ports", "bus_ports"))
        ports = (tuple(sorted(port.count for port in one)) for one in port_lists)
        sources = (in_order(record[key].texts) for key in ("members", "clients", "metrics"))
        optional = (in_order(record.get(key, []).texts) for key in ("learned", "destinations"))
        return Rules(*ports, *sources, *optional)  # type: ignore[arg-type]
    except ValueError:
        return None


def difference(name: str, rules: Rules, listing: Sequence[str]) -> str:
    """How the output of ``nft list table`` differs from the table for `rules`; empty if it does not."""
    if not listing:
        return "not loaded"
    wanted, found = _statements(_lines(name, rules)), _statements(listing)
    if [words for words, _ in wanted] == [words for words, _ in found]:
        return ""
    if extra := [line for words, line in found if words not in dict(wanted)]:
        return f"has '{extra[0]}'"
    if missing := [line for words, line in wanted if words not in dict(found)]:
        return f"lacks '{missing[0]}'"
    return "its rules are in other places"


def _statements(lines: Iterable[str]) -> list[tuple[frozenset[str], str]]:
    """Each line, and its words without their order: nft sorts the elements of a set."""
    pairs = ((frozenset(re.findall(r"[^\s{},]+", line)), line.strip()) for line in lines)
    return [(words, line) for words, line in pairs if words]


def _lines(name: str, rules: Rules) -> Iterator[str]:
    """Each chain returns its sources, and passes all others on to the next one. The last one drops them."""
    ports = {"members": rules.bus_ports, "clients": rules.client_ports, "metrics": rules.metrics_ports}
    entry = ["type filter hook input priority filter; policy accept;", 'iif "lo" return']
    jumps = [f"tcp dport {_set(numbers)} jump {chain}" for chain, numbers in ports.items() if numbers]
    if rules.destinations:
        jumps = [f"{match} {jump}" for match in matches("daddr", rules.destinations) for jump in jumps]
    chains = {"input": [*entry, *jumps], "members": [*_returns(rules.member_sources), "drop"]}
    if not rules.is_bus_only:
        chains["clients"] = [*_returns(rules.clients), "goto members"]
        chains["metrics"] = [*_returns(rules.metrics), "goto clients"]
    yield f"table inet {name} {{"
    for chain, statements in chains.items():
        yield f"    chain {chain} {{"
        yield from (f"        {statement}" for statement in statements)
        yield "    }"
    yield "}"


def _returns(sources: Sequence[str]) -> Iterator[str]:
    return (f"{match} return" for match in matches("saddr", sources))


def matches(field: str, sources: Sequence[str]) -> Iterator[str]:
    """The conditions of as few rules as it takes to match these sources in `saddr` or `daddr`."""
    for family in ("ip", "ip6"):
        ours = [source for source in sources if (":" in source) == (family == "ip6")]
        if addresses := [source for source in ours if "/" not in source]:
            yield f"{family} {field} {_set(addresses)}"
        yield from (f"{family} {field} {source}" for source in ours if "/" in source)


def _set(elements: Sequence[object]) -> str:
    return str(elements[0]) if len(elements) == 1 else f"{{ {', '.join(map(str, elements))} }}"
