"""`Ending`: how a deploy of the reconciler has ended, in the words and keys of the status. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from shardwright.app.reconcile.schedule import Member
from shardwright.app.reconcile.unattended import Deployed
from shardwright.errors import PlanError, ShardwrightError, SpecError
from shardwright.model.option_words import Wording
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count, listed
from shardwright.platforms.kubernetes.control.records.reconciler_status import ReconcilePhase
from shardwright.report.causes import is_note
from shardwright.report.change_text import change_lines

NAMED_ERRORS = 5
NAMED_NOTES = 20
RISKS = ("host-loss-fatal", "rack-loss-fatal", "zone-loss-fatal", "no-failover", "writes-without-replica")
"""A report only notes these if no deploy can help. But nobody reads it here, and a lost node may be the cause."""
WITH_HINT = ("newer-files-aside", "roll-put-off")
"""Warnings that only a command or an edit ends, which the user can't guess."""


@dataclass(frozen=True, slots=True)
class Ending:
    """How a deploy has ended.

    `uses_consents`: whether the consents that it had end with it. `warnings`: None if it made no report.
    `skipped`: the members that it went on without, if all others have passed their checks. `changes` are its steps in
    words, and `listed` the lines of its list of changes. A deploy that has failed has only the steps.
    """

    phase: ReconcilePhase
    message: str
    code: str = ""
    hint: str = ""
    changes: tuple[str, ...] = ()
    uses_consents: bool = True
    fields: dict[str, str] = field(default_factory=dict)
    pods: frozenset[Member] = frozenset()
    warnings: tuple[Finding, ...] | None = None
    skipped: tuple[str, ...] = ()
    listed: tuple[str, ...] = ()

    @property
    def succeeded(self) -> bool:
        """Whether all living members are as the spec says."""
        return self.phase is ReconcilePhase.PROVED or bool(self.skipped)

    def worded(self, wording: Wording) -> Ending:
        """The same ending, with its texts in the words of the user's front end."""
        warnings = self.warnings and tuple(
            replace(one, message=wording(one.message), hint=wording(one.hint)) for one in self.warnings
        )
        return replace(self, message=wording(self.message), hint=wording(self.hint), warnings=warnings)


def ending_of(deployed: Deployed, version: str) -> Ending:
    """The ending of a deploy that ran to its proof."""
    ending = _verdict(deployed, version)
    notes = lines_of(filter(is_note, deployed.report.findings))
    fields = {**ending.fields, "notes": "\n".join(notes[:NAMED_NOTES])}
    return replace(ending, fields=fields, listed=tuple(change_lines(deployed.listing.changes, aligned=False)))


def _verdict(deployed: Deployed, version: str) -> Ending:
    report = deployed.report
    warnings = tuple(filter(_warns, report.findings))
    if errors := [finding for finding in report.findings if finding.severity is Severity.ERROR]:
        message = "\n".join(lines_of(errors)[:NAMED_ERRORS])
        return Ending(
            ReconcilePhase.FAILED, message, errors[0].code, errors[0].hint, deployed.changes, warnings=warnings
        )
    servers = sum(1 + len(shard.replicas) for shard in report.shards)
    if report.sentinels is None:
        message = f"{count(len(report.shards), 'shard')}, {servers} nodes, all {report.slots_served:,} slots served"
    elif report.standalone:
        message = "1 server, no failover"
    else:
        message = f"a primary, {count(servers - 1, 'replica')}, {count(report.sentinels, 'Sentinel')}"
    fields = {"volumes": " ".join(sorted(deployed.volumes))}
    ending = Ending(
        ReconcilePhase.PROVED, message, changes=deployed.changes, fields=fields, pods=deployed.pods, warnings=warnings
    )
    if not report.missing:
        return replace(ending, fields={**fields, "proved": version})
    return replace(
        ending,
        phase=ReconcilePhase.DEGRADED,
        message=f"down and behind: {listed(report.missing)}; changed and checked only the others: {message}",
        code="members-down",
        hint="bring them back, and the reconciler catches them up. Until then, no slots move and no member is forgotten",
        skipped=report.missing,
    )


def lines_of(findings: Iterable[Finding]) -> list[str]:
    """A line for each finding. Those with the same words share one, which names their subjects."""
    subjects: dict[str, list[str]] = {}
    for finding in findings:
        hint = f"; {finding.hint}" if finding.code in WITH_HINT else ""
        subjects.setdefault(f"[{finding.code}] {finding.message}{hint}", []).append(finding.subject)
    return [f"{line} ({listed(names, 3)})" if len(names) > 1 else line for line, names in subjects.items()]


def _warns(finding: Finding) -> bool:
    return finding.severity is Severity.WARNING or (finding.severity is Severity.INFO and finding.code in RISKS)


def ending_by(error: ShardwrightError) -> Ending:
    """The ending of a deploy that was refused, or has failed."""
    refused = isinstance(error, SpecError | PlanError)
    phase = ReconcilePhase.BLOCKED if refused else ReconcilePhase.FAILED
    message = str(error) if isinstance(error, SpecError) else f"[{error.code}] {error.message}"
    changes = error.changes or ()
    # A deploy that has only stopped to ask continues with the consents that it has.
    continues = not changes or (refused and error.offers_consent)
    return Ending(phase, message, error.code, error.hint, changes, uses_consents=not continues)
