"""`Announcements`: what the steps of a plan mean for the clients, said before the first step is taken.

All verbs use it, in previews and in runs. A run plans again after each phase, but gives each warning once.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from shardwright.members.run_context import RunContext
from shardwright.model.plan import Step
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.ports import Transport

if TYPE_CHECKING:
    from shardwright.app.replaced_values import ReplacedValues
    from shardwright.members.clients.usage import Usage


@dataclass
class Announcements:
    """The warnings of one run about its plans.

    Attributes:
        warn: prints a warning; None in a preview, which shows them below its plan.
        findings: the warnings so far.
    """

    warn: Callable[[str], object] | None = None
    findings: list[Finding] = field(default_factory=list)
    _usages: dict[Seat, Usage] | None = None
    _knows_versions: bool = False

    def add(self, steps: Sequence[Step], servers: Sequence[Seat], context: RunContext, *, sharded: bool) -> None:
        """Judge the steps of a plan, and give the warnings that are new."""
        if steps:
            self.give(self._about_clients(steps, servers, context, sharded=sharded))
        # A run that disturbs no server leaves the versions to its proof. A preview has no proof.
        if self.warn is None or self._usages is not None:
            self._name_mixed_formats(servers, context.transport, sharded=sharded)

    @cached_property
    def replaced(self) -> ReplacedValues:
        """Finds the live settings and rights that a plan would end."""
        from shardwright.app.replaced_values import ReplacedValues  # a run without steps does not need its imports

        return ReplacedValues()

    def give(self, findings: Sequence[Finding]) -> None:
        """Give those of the warnings whose subject no earlier plan has had."""
        known = {(finding.code, finding.subject) for finding in self.findings}
        for finding in findings:
            if (finding.code, finding.subject) in known:
                continue
            self.findings.append(finding)
            if self.warn is not None:
                self.warn(finding.text)

    def _name_mixed_formats(self, servers: Sequence[Seat], transport: Transport, *, sharded: bool) -> None:
        """Only the first look counts: each upgrade mixes the formats on its way."""
        from shardwright.members.replication.control.read_engines import cluster_members, read_engines
        from shardwright.members.replication.stranded_replicas import format_warning

        if self._knows_versions or len(servers) < 2:
            return
        self._knows_versions = True
        engines = read_engines(servers, transport)
        if sharded and format_warning(engines):
            engines = cluster_members(engines, transport)  # a spare gets its upgrade before it joins
        if (warning := format_warning(engines)) is None:
            return
        finding = Finding("versions-mixed", Severity.WARNING, "servers", *warning)
        if self.warn is None:
            self.findings.append(finding)
        else:
            self.warn(finding.text)  # not for the report: the proof says whether they still differ at the end

    def _about_clients(
        self, steps: Sequence[Step], servers: Sequence[Seat], context: RunContext, *, sharded: bool
    ) -> list[Finding]:
        """Steps that clients can't notice cost no round trip, and a run without steps none of these imports."""
        from shardwright.members.clients.control.read_usage import read_usage
        from shardwright.members.clients.disruption import disruption_of
        from shardwright.members.clients.warnings import client_warnings, closed_connections

        disruption, closed = disruption_of(steps, servers), closed_connections(steps)
        if not disruption:
            return closed
        # Only the first look counts: a restart resets the statistics, and drives the clients away.
        if self._usages is None:
            is_preview = self.warn is None
            transport = _with_working_logins(servers, context) if is_preview else context.transport
            self._usages = read_usage(servers, transport)
        return [*closed, *client_warnings(disruption, self._usages, sharded=sharded)]


def _with_working_logins(servers: Sequence[Seat], context: RunContext) -> Transport:
    """In a preview, the servers may not have the password of `cluster.yml` yet."""
    rotation = context.rotation
    if rotation is None or not rotation.security.closed:
        return context.transport
    return rotation.transport_with_working_logins(rotation.survey(servers))
