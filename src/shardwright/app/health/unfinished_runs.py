"""Puts an unfinished stop or rebuild first in a report. The usual advice for its effects would do harm."""

from __future__ import annotations

from dataclasses import replace

from shardwright.app.data_safety.unfinished_restore import locked_out
from shardwright.members.replication.silence_remedies import START_SERVER
from shardwright.model.option_words import ENVIRONMENT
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


def with_possible_rebuild(report: Report) -> Report:
    """For a report in which no server answers, so that none can tell of a rebuild.

    If one has ended before it wrote any file, a plain deploy would give clients an empty deployment.
    """
    rebuild = f"shardwright deploy {ENVIRONMENT} --from-backup DIRECTORY"
    hint = f"{START_SERVER}; if a rebuild was interrupted, run that again instead: {rebuild}"
    findings = [replace(finding, hint=hint) if finding.hint == START_SERVER else finding for finding in report.findings]
    return replace(report, findings=tuple(findings))
