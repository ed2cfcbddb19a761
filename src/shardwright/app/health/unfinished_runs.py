"""Puts an unfinished stop or rebuild first in a report. The usual advice for its effects would do harm."""

from __future__ import annotations

from dataclasses import replace

from shardwright.app.data_safety.unfinished_restore import locked_out
from shardwright.model.report import Report, Severity

_OF_A_REBUILD = (
    *("restore-unfinished", "user-unlike", "users-differ"),
    *("replication-password", "replication-login", "password-unnamed"),
)
"""During a rebuild, the logins are its own. Only that rebuild may change them back."""
_OTHER_FAULTS = ("persistence-failing", "memory-full", "clients-full", "tls-", "backup-", "import-", "restore-")
"""How the codes begin that no such run causes."""


def with_unfinished_run_first(report: Report) -> Report:
    """The report, in which only the finding of that run says what to do about its effects."""
    rebuild = locked_out(report.cluster)
    stops = [finding for finding in report.findings if finding.code == "stop-incomplete"]
    if rebuild in report.findings:
        findings = [rebuild]
        others = [finding for finding in report.findings if finding.code not in _OF_A_REBUILD]
    elif stops:
        findings = stops
        others = [finding for finding in report.findings if finding not in stops]
    else:
        return report
    for finding in others:
        is_effect = finding.severity is Severity.ERROR and not finding.code.startswith(_OTHER_FAULTS)
        findings.append(replace(finding, hint="") if is_effect else finding)
    return replace(report, findings=tuple(findings))
