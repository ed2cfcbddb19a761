"""`RULES`: every cause of a slow or full server that shardwright can name. Pure.

A cause is information. Whether clients are served is for the checks of each mode to say; a cause only corrects their
advice. The exceptions are what those checks can't see: a Sentinel's connections, and writes that fail or
wait although one look shows no reason.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from shardwright.members.causes import full, slow
from shardwright.members.causes.symptoms import Symptoms
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count, size

EXPLAINED = ("memory-full", "clients-full")
"""The findings that `explained` adds to."""


def _unchecked(server: Symptoms) -> Iterator[Finding]:
    if server.unread:
        text = f"not checked on {server.seat}: {'; '.join(server.unread)}"
        yield Finding("cause-unchecked", Severity.INFO, server.seat.name, text)


RULES: tuple[Callable[[Symptoms], Iterator[Finding]], ...] = (
    slow.held_writes,
    full.refused_writes,
    full.sentinel_connections,
    full.client_memory,
    full.script_memory,
    full.link_memory,
    full.tracking_memory,
    full.backlog_memory,
    slow.wrong_clock,
    slow.quiet_child,
    slow.slow_disk,
    slow.slow_commands,
    slow.other_stalls,
    slow.connection_storm,
    slow.busy_server,
    full.replica_memory,
    full.lua_memory,
    full.fragmentation,
    full.earlier_refusals,
    full.evictions,
    _unchecked,
)
"""In the order of the report."""


def causes(servers: Sequence[Symptoms]) -> list[Finding]:
    """The findings of all rules. The servers of a host share one about their clock."""
    findings: dict[object, Finding] = {}
    for rule in RULES:
        for server in servers:
            for finding in rule(server):
                findings.setdefault(finding.subject if rule is slow.wrong_clock else finding, finding)
    return [*findings.values()]


def findings_with_causes(checked: Sequence[Finding], servers: Sequence[Symptoms]) -> tuple[Finding, ...]:
    """The findings of a mode's checks and those of the rules. A full server gets only one about its memory."""
    findings = [*checked]
    for cause in causes(servers):
        full_memory = [one for one in findings if one.code == "memory-full" and one.subject == cause.subject]
        if full_memory and cause.code == "memory-held":
            continue  # `explained` says that
        if full_memory and cause.code == "memory-exceeded":
            findings.append(replace(cause, hint=""))  # more memory may be the wrong cure
            continue
        if full_memory and cause.code == "memory-full":
            findings.remove(full_memory[0])  # it may be only a warning
        findings.insert(0 if cause.severity is Severity.ERROR else len(findings), cause)
    return tuple(explained(finding, servers) for finding in findings)


def explained(finding: Finding, servers: Sequence[Symptoms]) -> Finding:
    """If the finding says that a server is full, add of what. More memory is no cure for a stuck client."""
    if finding.code not in EXPLAINED:
        return finding
    server = next((server for server in servers if server.seat.name == finding.subject and server.info), None)
    if server is None:
        return finding
    if finding.code == "clients-full":
        source = full.busiest_host(server)
        return replace(finding, message=f"{finding.message}; {source}") if source else finding
    holders = [cause for cause in causes([server]) if cause.code == "memory-held"]
    keys = f"{count(server.load.keys, 'key holds', 'keys hold')} {size(full.key_memory(server))}"
    facts = [holder.message for holder in holders]
    if not holders:
        facts, hint = [keys], finding.hint
    elif full.key_memory(server) >= server.load.memory * full.TIGHT:
        # Without that holder, it would soon be full again.
        facts, hint = [keys, *facts], f"{holders[0].hint}. For the keys, {finding.hint}"
    else:
        hint = holders[0].hint
    return replace(finding, message="; ".join((finding.message, *facts)), hint=hint)
