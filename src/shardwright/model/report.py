"""The results of `verify`: `Finding`, `Report`, and the rows of its tables.

Holds values only; `modes.cluster.verify` makes the findings.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from shardwright.errors import indented, reworded
from shardwright.model.drift import Drift
from shardwright.model.option_words import Wording
from shardwright.model.slots import SLOT_COUNT, SlotSet

CLIENTS_AFFECTED = "clients-affected"
"""The code of the warnings about what clients will notice. A run prints them before it acts."""


class Severity(StrEnum):
    """`ERROR` makes a report unhealthy; `WARNING` and `INFO` do not; `OK` is a fact that was checked and holds."""

    OK = "ok"
    INFO = "info"
    WARNING = "warning"
    ERROR = "error"


@dataclass(frozen=True, slots=True)
class Finding:
    """One fact that was checked: stable code, severity, subject (node, shard or host), message, and what to do.

    `about_servers` is false for a difference in search indexes. Such an error fails the proof, but holds up no work.
    """

    code: str
    severity: Severity
    subject: str
    message: str
    hint: str = ""
    about_servers: bool = True

    @property
    def is_about_fatal_loss(self) -> bool:
        """Whether it says that the deployment would not survive the loss of a host, a rack or a zone."""
        return self.code.endswith("-loss-fatal")

    @property
    def text(self) -> str:
        """The message, the code and the hint, for a warning outside a report."""
        return f"{self.message} [{self.code}]" + (f"\n  hint: {indented(self.hint, 2)}" if self.hint else "")


@dataclass(frozen=True, slots=True)
class MemberRow:
    """One node in a table. `lag` is bytes behind its primary (0 for a primary, None if unknown).

    `memory` is the bytes that it uses, and `resident` those that its process has in RAM. `copied` is what a save would
    duplicate even without writes, once it is full: see `copied_by_save`.
    """

    node: str
    address: str
    host: str
    zone: str
    rack: str
    role: str
    version: str
    link_up: bool
    lag: int | None
    keys: int
    memory: int = 0
    resident: int = 0
    copied: int = 0


@dataclass(frozen=True, slots=True)
class ShardRow:
    """One shard in a table. `primary` is None if the shard has none."""

    name: str
    slots: SlotSet
    primary: MemberRow | None
    replicas: tuple[MemberRow, ...]


@dataclass(frozen=True, slots=True)
class Report:
    """All findings about one cluster in a stable order, and its shards.

    With Sentinels, the primary and its replicas are one shard without slots.

    Attributes:
        cluster: the cluster's name.
        product: ``redis`` or ``valkey``.
        findings: facts that were checked.
        shards: rows of the table.
        drift: differences from `cluster.yml`; None if the run did not look for them.
        elsewhere: slots that belong to servers outside all shards.
        spares: servers outside all shards.
        sentinels: number of Sentinels that answered; None in a cluster.
        standalone: whether it is about a single server, without replicas and Sentinels.
        missing: the names of the members that are down. If the report is healthy, it proves only the others.
    """

    cluster: str
    product: str
    findings: tuple[Finding, ...]
    shards: tuple[ShardRow, ...]
    drift: tuple[Drift, ...] | None = None
    elsewhere: SlotSet = SlotSet()
    spares: tuple[MemberRow, ...] = ()
    sentinels: int | None = None
    standalone: bool = False
    missing: tuple[str, ...] = ()

    def worded(self, wording: Wording) -> Report:
        """Return the report with its messages and hints in the words of a front end."""
        findings = tuple(replace(f, message=reworded(f.message, wording), hint=wording(f.hint)) for f in self.findings)
        drift = self.drift and tuple(
            replace(d, wanted=wording(d.wanted), found=wording(d.found), hint=wording(d.hint)) for d in self.drift
        )
        return replace(self, findings=findings, drift=drift)

    @property
    def healthy(self) -> bool:
        """Whether no finding is an error."""
        return not any(f.severity is Severity.ERROR for f in self.findings)

    @property
    def server_errors(self) -> list[Finding]:
        """The errors that hold up work on the servers."""
        return [finding for finding in self.findings if finding.severity is Severity.ERROR and finding.about_servers]

    @property
    def servers_healthy(self) -> bool:
        """Whether the work that waits for a proof may go on."""
        return not self.server_errors

    @property
    def slots_wanted(self) -> int:
        """Number of slots that must have an owner: all in a cluster, none with Sentinels."""
        return SLOT_COUNT if self.sentinels is None else 0

    @property
    def slots_served(self) -> int:
        """Number of slots that have an owner in every node's view."""
        covered = self.elsewhere
        for shard in self.shards:
            covered |= shard.slots
        return len(covered)
