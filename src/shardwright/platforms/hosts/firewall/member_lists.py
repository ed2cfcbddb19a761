"""Whether the table in a host's kernel admits the other members. It may be older than they are. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from shardwright.model.option_words import DEPLOY_LINE
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.wording import listed
from shardwright.platforms.hosts.firewall.rules import covers, in_order

_CHAIN = re.compile(r"chain members \{\n(.*?)\bdrop\b", re.DOTALL)
_SOURCES = re.compile(r"saddr (\{[^}]*\}|\S+) (?:return|accept)")


def admitted_members(listing: Sequence[str]) -> tuple[str, ...] | None:
    """The sources in the output of ``nft list table``; None if it drops nobody, or has rules that we can't read."""
    chain = _CHAIN.search("\n".join(listing))
    if chain is None:
        return None
    rules = _SOURCES.findall(chain[1])
    if len(rules) != len(re.findall(r"\b(?:return|accept|jump|goto)\b", chain[1])):
        return None
    try:
        return in_order(word for sources in rules for word in re.findall(r"[^\s{},]+", sources))
    except ValueError:
        return None


def old_list_findings(report: Report, lists: Mapping[str, Sequence[str]]) -> Iterator[Finding]:
    """An error for each host whose list lacks a member that runs. `lists` has `admitted_members`, by host."""
    rows = (row for shard in report.shards for row in (shard.primary, *shard.replicas) if row and row.address)
    addresses = {row.host: row.address.rpartition(":")[0].strip("[]") for row in rows}
    for host, sources in lists.items():
        lacking = [
            f"{other} ({address})"
            for other, address in sorted(addresses.items())
            if other != host and address not in sources and not covers(sources, address)
        ]
        if lacking and host in addresses:
            message = f"the nftables table of {host} does not admit {listed(lacking)}, so a failover may fail"
            hint = f"give it the current list:  {DEPLOY_LINE}"
            yield Finding("firewall-list-old", Severity.ERROR, host, message, hint)
