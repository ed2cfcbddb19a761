"""`JobResult`: what a command in the pod of a job tells the reconciler. Pure.

It is the termination message of its container. So a job needs no right to report, and the reconciler needs neither the
volume of the backups nor the logins of their server.
"""

from __future__ import annotations

import json
from dataclasses import dataclass

from shardwright.backups.freshness import DrillRecord, Freshness
from shardwright.model.report import Finding, Severity
from shardwright.model.stored_json import Stored

FORMAT = 1
_MOST_BYTES = 4_000
"""Kubernetes cuts off a termination message of more than 4,096 bytes."""


@dataclass(frozen=True, slots=True)
class JobResult:
    """How a command has ended.

    Attributes:
        findings: its error, or what it has to say about a backup. Errors come first.
        refused: whether a person has to decide or correct something.
        state: what the place of the backups holds, if the command has looked.
    """

    findings: tuple[Finding, ...] = ()
    refused: bool = False
    state: Freshness | None = None

    @property
    def error(self) -> Finding | None:
        """Why it has failed; None if it has not."""
        return next((finding for finding in self.findings if finding.severity is Severity.ERROR), None)

    def to_json(self) -> str:
        """Return the stored form. Texts are shortened until it fits."""
        longest = _MOST_BYTES
        while len(text := json.dumps(self._fields(longest))) > _MOST_BYTES and longest:
            longest = longest * 3 // 4
        return text

    def _fields(self, longest: int) -> dict[str, object]:
        findings = [
            {
                "code": one.code,
                "severity": one.severity.value,
                "message": one.message[:longest],
                "hint": one.hint[:longest],
            }
            for one in self.findings[:5]
        ]
        state = None if self.state is None else _state_fields(self.state, longest)
        return {"format": FORMAT, "findings": findings, "refused": self.refused, "state": state}


def read_result(text: str) -> JobResult | None:
    """Read the stored form; None for any other text, such as the end of a log."""
    try:
        fields = Stored.parse(text, FORMAT)
        findings = tuple(
            Finding(one["code"].text, Severity(one["severity"].text), "", one["message"].text, one["hint"].text)
            for one in fields["findings"]
        )
        return JobResult(findings, fields["refused"].flag, _state(fields["state"]))
    except ValueError:
        return None


def _state_fields(state: Freshness, longest: int) -> dict[str, object]:
    drill = state.drill
    return {
        "cluster": state.cluster,
        "backup": state.backup,
        "point": state.point,
        "drill": {
            "ended": drill.ended,
            "seconds": drill.seconds,
            "keys": drill.keys,
            "failure": drill.failure[:longest],
        },
    }


def _state(fields: Stored) -> Freshness | None:
    if fields.value is None:
        return None
    drill = DrillRecord.read(fields["drill"])
    return Freshness(fields["cluster"].text, fields["backup"].text, fields["point"].seconds, drill)
