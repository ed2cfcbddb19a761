"""Leaves the result of a command for the reconciler, if the command runs in a job of the chart. See `JobResult`."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from shardwright.errors import PlanError, ShardwrightError, SpecError
from shardwright.model.report import Finding, Report, Severity
from shardwright.report.output import shown_values

if TYPE_CHECKING:
    from shardwright.backups.freshness import Freshness

VARIABLE = "SHARDWRIGHT_JOB_RESULT"
"""The chart names the file in it."""


def leave_error(error: ShardwrightError) -> None:
    """Leave the error that has ended the command."""
    message = str(error) if isinstance(error, SpecError) else error.message
    finding = Finding(error.code, Severity.ERROR, "", message, error.hint)
    _leave((finding,), refused=isinstance(error, SpecError | PlanError))


def leave_report(report: Report) -> None:
    """Leave the errors of a proof, and what it says about a restore."""
    errors = (finding for finding in report.findings if finding.severity is Severity.ERROR)
    _leave((*errors, *(finding for finding in report.findings if finding.code in ("restored", "not-restored"))))


def leave_state(state: Freshness) -> None:
    """Leave what the place of the backups holds."""
    _leave((), state=state)


def _leave(findings: tuple[Finding, ...], *, refused: bool = False, state: Freshness | None = None) -> None:
    if path := os.environ.get(VARIABLE):
        from shardwright.backups.job_result import JobResult  # only jobs need its imports

        with suppress(OSError):  # then the reconciler has the exit code, and the end of the log
            Path(path).write_text(shown_values(JobResult(findings, refused, state)).to_json(), "ascii")
