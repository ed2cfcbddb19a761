"""`prove`: completes a mode's verification with what only the platform and the record of keys can add."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from shardwright.app.data_safety.files_aside import report_files_aside
from shardwright.app.data_safety.missing_keys import with_missing_keys
from shardwright.app.down_members import with_down_members
from shardwright.app.health.bus_links import link_findings
from shardwright.app.health.silence_causes import with_silence_causes
from shardwright.app.health.slow_or_full import with_causes, with_full_servers_explained
from shardwright.app.health.unfinished_runs import with_unfinished_run_first
from shardwright.app.session import Session
from shardwright.app.site import ExposesServers
from shardwright.errors import SpecError
from shardwright.model.kept_set import KeptSet, Verdict
from shardwright.model.plan import Hazard
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.seat import Seat
from shardwright.modes.mode import RunResult


@dataclass(frozen=True, slots=True)
class _Proof:
    """A `RunResult` whose report also has the findings of the platform."""

    report: Report
    changed: bool
    fingerprint: str
    steps: tuple[str, ...]
    identities: Mapping[Seat, str]
    postponed: Sequence[Hazard]


def prove(
    session: Session,
    result: RunResult,
    *,
    restored: bool = False,
    surveyed: bool = False,
    verdicts: dict[KeptSet, Verdict] | None = None,
    causes: bool = False,
) -> None:
    """Keep the result of a verification as the session's proof, once the way of clients to the servers is checked, too.

    `restored`: whether the run has filled shards from a backup, so that earlier numbers of keys no longer count.
    `surveyed`: whether it had a reason to compare the copies, so that servers may keep files aside.
    `verdicts`: what that survey has found out about such files.
    `causes`: whether to say why servers are slow or full.
    """
    findings = (*result.report.findings, *session.platform.client_findings(result.report, wait=True))
    findings += (*link_findings(session, replace(result.report, findings=findings)),)
    if isinstance(session.installed, ExposesServers):
        findings += session.installed.outside_findings(replace(result.report, findings=findings))
    # A deploy to hosts has surveyed the copies if a server keeps files.
    may_have_unseen_files = session.verb.installs and not session.environment.spec.platform.shows_disks
    if session.installed is not None and (surveyed or (may_have_unseen_files and session.platform.keeps_files_aside())):
        findings += report_files_aside(session, {} if verdicts is None else verdicts, marks=True)
    findings += (*_new_ca(session, result.report), *session.announcements.findings)
    report = with_missing_keys(session, replace(result.report, findings=findings), restored=restored, surveyed=surveyed)
    if causes:
        with session.context() as context:
            report = with_causes(session, context, report)
    else:
        report = with_full_servers_explained(session, report)
    report = with_unfinished_run_first(with_silence_causes(session.platform, report))
    if session.down:
        report = with_down_members(report)
    session.proof = with_report(result, report)
    _note_certificates(session, report)


def _note_certificates(session: Session, report: Report) -> None:
    """Once a deploy has proved the certificates of all servers, none of the CA's directory waits for one any more."""
    tls = session.environment.spec.tls
    if tls is None or not session.verb.installs or session.down or session.platform.left_out:
        return
    certificates = session.environment.certificates
    is_proved = report.servers_healthy and any(finding.code == "tls-served" for finding in report.findings)
    if certificates is None or not certificates.ca_key or not is_proved:
        return
    from shardwright.adapters.certificate_files import note_deployed  # slow to import

    with suppress(SpecError):  # then the next deploy does it
        note_deployed(tls, certificates)


def _new_ca(session: Session, report: Report) -> Iterator[Finding]:
    """Say that shardwright has made a CA, until a deploy with it is proved."""
    tls = session.environment.spec.tls
    certificates = session.environment.certificates if tls is not None and session.verb.installs else None
    if tls is None or certificates is None or not certificates.ca_key:
        return
    from shardwright.adapters.certificate_files import NEW_CA  # slow to import

    mark = Path(tls.own, NEW_CA)
    # A refused deploy leaves the mark, too. The user then copies the real CA over the new one.
    if not mark.exists() or not certificates.ca.startswith(mark.read_text("utf-8", "replace")):
        return
    text = f"a new CA was made for this cluster; its key is only in {certificates.ca_key}"
    hint = "keep a copy of that directory: without it, nobody can deploy to the cluster from another machine or from CI"
    yield Finding("tls-new-ca", Severity.INFO, "tls", text, hint)
    if report.servers_healthy:
        with suppress(OSError):  # then the next deploy says it again
            mark.unlink()


def with_report(result: RunResult, report: Report) -> RunResult:
    """The same result of any mode, with another report."""
    return _Proof(report, result.changed, result.fingerprint, result.steps, result.identities, result.postponed)
