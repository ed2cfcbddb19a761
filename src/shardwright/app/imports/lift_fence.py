"""Lifts the fence of a source. It never contacts the target, which may be the reason to go back."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from shardwright.app.executor import execute
from shardwright.app.imports.live_source import open_source
from shardwright.app.job import Job
from shardwright.app.session import Session
from shardwright.errors import ApplyError
from shardwright.imports.control.fence import REPLICAS, Fence
from shardwright.imports.control.source_shards import SourceShards
from shardwright.model.plan import Phase, Plan
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.model.wording import count

REWRITE_HINT = "send CONFIG REWRITE to these servers as a user who may; or correct that line in their files"


@dataclass(frozen=True, slots=True)
class LiftFence:
    """Give these servers their old settings back, all at once."""

    nodes: tuple[Seat, ...]

    def __str__(self) -> str:
        return f"lift the fence of {', '.join(map(str, self.nodes))}"


def stored_fence(reasons: Mapping[Seat, str]) -> str:
    """Describe the servers whose files may still have the fence."""
    return (
        f"{', '.join(map(str, reasons))}: writes work again, but the configuration file may still have the fence in "
        f"{REPLICAS}, so they would fail after a restart. CONFIG REWRITE did not work: {'; '.join(reasons.values())}"
    )


def lift_fence(session: Session) -> None:
    """Give all servers of the source their old settings back, even if some are down.

    Raises:
        ShardwrightError: the source can't be reached; ``fence-not-lifted``.
    """
    with open_source(session) as source:
        execute(session, _Lifting(session, source))


class _Lifting(Job[LiftFence]):
    """A server that does not answer must not keep the others fenced. So `_faults` count only at the end."""

    subject = "lifting the fence"

    def __init__(self, session: Session, source: SourceShards) -> None:
        self._session, self._source, self._fence = session, source, Fence(source.access)
        self._primaries: Sequence[Seat] = ()
        self._lifted: Sequence[Seat] = ()
        self._faults: dict[Seat, str] = {}
        self._stored: dict[Seat, str] = {}

    def plan(self) -> Plan[LiftFence]:
        shards = self._source.listed(any_primaries=True)
        self._primaries = [shard.primary for shard in shards]
        replicas, strangers = self._fence.replicas_of(shards)
        fenced, faults = self._fence.find((*self._primaries, *replicas))
        self._faults = strangers | faults
        for seat in self._fence.refused_rewrites({*self._primaries, *replicas} - {*fenced}):
            self._session.warn(
                f"{seat} has refused or failed a CONFIG REWRITE. Unless one has worked since, its configuration file "
                f"may have the fence: look for {REPLICAS} there"
            )
        if not self._source.remembers_replicas:
            self._session.notes.append(
                f"found {count(len(replicas), 'replica')}. A primary does not list a replica that is down, which may "
                "come back with the fence: add its address to the URL, and run this again when it is back"
            )
        if not fenced:
            return Plan()
        return Plan((Phase("lift the fence", (LiftFence(tuple(fenced)),)),))

    def carry_out(self, phase: Phase[LiftFence], progress: PhaseProgress) -> None:  # noqa: ARG002 - it has no wait
        self._lifted, faults, self._stored = self._fence.lift(phase.steps[0].nodes)
        self._faults |= faults

    def remarks(self, plan: Plan[LiftFence]) -> Iterable[str]:
        self._report_faults()
        return () if plan.steps else (self._not_fenced(),)

    def finish(self) -> None:
        self._report_faults()
        if not self._lifted:
            self._session.notes.append(self._not_fenced())
            return
        names = ", ".join(map(str, self._lifted))
        self._session.notes.append(
            f"lifted the fence of {names}. What clients wrote to the target is not in the source"
        )

    def _report_faults(self) -> None:
        """Warn of each replica that may still be fenced. Such a primary is an error, and so is a stored fence."""
        for seat, why in self._faults.items():
            if seat not in self._primaries:
                self._session.warn(f"a replica may still be fenced; run this again when it is back: {why}")
        if reasons := [self._faults[seat] for seat in self._primaries if seat in self._faults]:
            text = f"the source may still be fenced: {'; '.join(reasons)}"
            raise ApplyError("fence-not-lifted", text, hint="fix that, and run the same command again")
        if self._stored:
            raise ApplyError("fence-not-lifted", stored_fence(self._stored), hint=REWRITE_HINT)

    def _not_fenced(self) -> str:
        return f"{self._source.access.url} is not fenced"
