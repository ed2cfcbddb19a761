"""`Job`: what a verb does, as `executor.execute` sees it. A job plans, and carries out phases; it never asks for `--dry`."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable
from dataclasses import dataclass, replace

from shardwright.errors import ShardwrightError
from shardwright.model.plan import Phase, Plan
from shardwright.model.progress import PhaseProgress


@dataclass(frozen=True, slots=True)
class PlatformStep:
    """Base of the steps that hosts or Kubernetes carry out. The platform lists them among its changes, as they happen."""


@dataclass(frozen=True, slots=True)
class HostStep(PlatformStep):
    """A step on one host. `action` begins with a verb."""

    host: str
    action: str

    def __str__(self) -> str:
        return f"{self.host}: {self.action}"


@dataclass(frozen=True, slots=True)
class ReadingStep:
    """Base of the steps that change nothing, such as a comparison. They are shown, but not recorded as changes."""


class Job[JobStep](ABC):
    """One run of a verb. Each method may raise `ShardwrightError`.

    Attributes:
        subject: what a missing consent calls dangerous, such as ``the stop``.
        preview_needs_consent: whether a preview refuses hazards that are not allowed. If not, `remarks` lists them.
    """

    subject: str
    preview_needs_consent = True

    @abstractmethod
    def plan(self) -> Plan[JobStep]:
        """Look, refuse what can't work, and return what is to be done. Changes nothing.

        The words of each step begin with a verb. A phase without steps only waits or tidies up, and is not shown.
        """

    @abstractmethod
    def carry_out(self, phase: Phase[JobStep], progress: PhaseProgress) -> None:
        """Take the steps of one phase, and wait for their result."""

    def rest(self, plan: Plan[JobStep]) -> Plan[JobStep]:
        """What is left after the first phase of `plan`. A job that plans again here must see to it that this ends."""
        return replace(plan, phases=plan.phases[1:])

    def survives(self, error: ShardwrightError) -> bool:  # noqa: ARG002 - for jobs that do
        """Whether the run goes on after a phase has failed with this error. If so, `rest` must plan again."""
        return False

    def delegates(self, phase: Phase[JobStep]) -> bool:  # noqa: ARG002 - for jobs that do
        """Whether a mode, or the job itself, reports the progress of this phase, and records what it sends."""
        return False

    def announce(self, plan: Plan[JobStep]) -> None:  # noqa: B027 - most jobs restart nothing
        """If the plan comes to restarts or handovers, give these to `RunContext.announce`."""

    def remarks(self, plan: Plan[JobStep]) -> Iterable[str]:  # noqa: ARG002 - for jobs that have some
        """Lines for a preview, after the steps."""
        return ()

    def finish(self) -> None:  # noqa: B027 - optional
        """After the last phase, or without any: prove the result, and leave notes for the user."""
