"""`PhaseFrame`: what happens around every phase that changes servers: the lock check, the progress and the record.

The frame sends nothing. Each executor knows its own steps, and how to see that they took effect.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from shardwright.errors import ApplyError
from shardwright.members.applied_phases import PhaseRecord
from shardwright.members.phase_words import PhaseWords
from shardwright.model.plan import Phase
from shardwright.model.progress import PhaseProgress, Progress, reporting
from shardwright.ports import RequireLock


@dataclass(frozen=True, slots=True)
class PhaseFrame:
    """The frame for the phases of one run.

    Attributes:
        require_lock: fails if the run has lost its lock.
        progress: is told that a phase starts, and how it ends.
        record: gets the steps.
        after_phase: is called with each phase that has taken effect.
        words: puts the phases into words.
        now: tells the time, in seconds.
    """

    require_lock: RequireLock
    progress: Progress
    record: PhaseRecord
    after_phase: Callable[[Phase], object] | None = None
    words: PhaseWords = field(default_factory=PhaseWords)
    now: Callable[[], float] = float

    @contextmanager
    def running(self, phase: Phase, detail: str = "", *, stepwise: bool = False) -> Iterator[PhaseProgress]:
        """Check the lock, report the phase, and record its steps. Carry them out inside this context.

        Steps are recorded before they are sent, because they may have worked even if the run ends with an error.

        Args:
            phase: the phase.
            detail: is shown at its start, instead of its servers.
            stepwise: the executor may send only some of the steps, and records those with `PhaseRecord.begin`.

        Raises:
            PlanError: ``lock-lost``.
        """
        self.require_lock()
        title, servers = self.words.start(phase)
        began = self.now()
        with reporting(self.progress, phase.name, detail or servers, title=title) as progress:
            if not stepwise:
                self.record.extend([phase])
            yield progress
            took_effect = not progress.ended and not progress.failed
            if took_effect and not progress.result:
                progress.result = self.words.end(phase, began, self.now())
        if took_effect and self.after_phase is not None:
            self.after_phase(phase)


def timed_out(phase: str, limit: float, lack: str, hint: str) -> ApplyError:
    """The error ``wait-timed-out``: `lack` was still missing after `limit` seconds."""
    return ApplyError("wait-timed-out", f"'{phase}' did not finish within {limit:.0f} s: {lack}", hint=hint)
