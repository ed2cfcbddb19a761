"""Puts what the platform knows about silent servers in place of the guesses in findings and errors."""

from __future__ import annotations

from dataclasses import replace

from shardwright.errors import ServersSilent
from shardwright.model.option_words import FIREWALL
from shardwright.model.report import Finding, Report
from shardwright.platforms.platform import Platform


def with_silence_causes(platform: Platform, report: Report) -> Report:
    """The report with the causes first. It no longer suspects the network of the servers that have one."""
    silent = {finding.subject for finding in report.findings if finding.code == "node-silent"}
    causes = {cause.subject: cause for cause in platform.silence_causes(silent)}
    if not causes:
        return report
    findings = [replace(cause, message=_line(cause)) for cause in causes.values()]
    for finding in report.findings:
        hint = finding.hint
        if finding.code == "node-silent" and finding.subject in causes:
            hint = causes[finding.subject].hint
        elif FIREWALL in hint and causes.keys() == silent:
            hint = findings[0].hint
        findings.append(replace(finding, hint=hint))
    return replace(report, findings=tuple(findings))


def add_silence_causes(platform: Platform, error: ServersSilent) -> None:
    """Add the causes to the error. Its own hint stays as long as a server has none."""
    if causes := platform.silence_causes(error.unreached):
        error.message = "\n".join((error.message, *map(_line, causes)))
        error.hint = causes[0].hint if len(causes) == error.silent else f"{causes[0].hint}. The others: {error.hint}"


def _line(cause: Finding) -> str:
    return f"{cause.subject}: {cause.message}"
