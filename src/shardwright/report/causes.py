"""Tells causes from their effects among findings. One fault makes many findings, and only one hint ends it."""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.model.report import Finding, Severity

CAUSES = (
    *("tls-expired", "tls-not-yet-valid", "tls-wrong-ca", "tls-name-mismatch", "tls-usage", "tls-settings"),
    *("loses-shard", "shard-silent", "member-behind", "node-silent", "majority-lost"),
    *("duplicate-node-id", "unknown-member", "not-alone"),
    *("persistence-failing", "memory-full", "clients-full"),
    *("password-retired", "user-unlike", "replication-password", "replication-login"),
    *("engine-older", "copies-repeat", "keys-hidden"),
)
"""Codes that name a fault, and not only its effect. A fault may be the reason for those after it."""
NOTES = (
    *("memory-held", "memory-overhead", "keys-evicted", "command-slow", "server-busy", "disk-stalled"),
    *("server-stalled", "save-stuck", "clock-skew", "memory-exceeded", "cause-unchecked"),
)
"""Codes of the information that says why a server is slow or full."""


def is_note(finding: Finding) -> bool:
    """Whether the finding is such information."""
    return finding.severity is Severity.INFO and finding.code in NOTES


def causes_first(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Sort by severity, and put the causes first within each. All other findings keep their order."""

    def rank(finding: Finding) -> tuple[int, int]:
        gravity = [*Severity].index(finding.severity)
        return -gravity, CAUSES.index(finding.code) if finding.code in CAUSES else len(CAUSES)

    return tuple(sorted(findings, key=rank))
