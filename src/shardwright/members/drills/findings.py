"""Findings about a drill, for the report. Pure.

Lost writes are reported, but are not errors: replication is asynchronous. It is an error if the deployment does not
recover. All other results are information, not `OK`, because they are the purpose of a drill and should appear in the
terminal.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from shardwright.errors import PlanError
from shardwright.model.drill import DrillOutcome, ShardWrites
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity

LEAST_WRITES = 50
"""With fewer acknowledged writes in a shard, a drill proves nothing."""


def require_healthy(findings: Iterable[Finding]) -> None:
    """Reject a drill if the deployment is not healthy.

    Raises:
        PlanError: ``drill-not-whole``.
    """
    errors = [f for f in findings if f.severity is Severity.ERROR]
    if errors:
        lines = "\n".join(f"- [{f.code}] {f.subject}: {f.message}" for f in errors[:6])
        raise PlanError(
            "drill-not-whole",
            f"the cluster is not healthy, so the drill did not start:\n{lines}",
            hint="run a deploy until the cluster is proved; then run the drill",
        )


def drill_findings(outcome: DrillOutcome) -> Iterator[Finding]:
    """How the deployment recovered, whether the drill proves anything, and the results of each writer."""
    yield from _recovery(outcome)
    yield from _validity(outcome)
    yield from (_shard(told, outcome) for told in outcome.told)


def _recovery(outcome: DrillOutcome) -> Iterator[Finding]:
    target, silent = str(outcome.target), f"servers count as down after {outcome.node_timeout:g} s without an answer"
    moved = "; ".join(f"{shard} went from {before} to {after}" for shard, before, after in outcome.failovers)
    if outcome.served_after is not None:
        text = f"all shards accepted writes {outcome.served_after:.2f} s after the loss; {silent}"
        yield Finding("drill-served-again", Severity.INFO, target, f"{text}; {moved or 'no replica took over'}")
    else:
        text = f"not all shards accepted writes while it was down; {silent}; {moved or 'no replica took over'}"
        hint = "see which ones below, and read the logs of their replicas and Sentinels"
        yield Finding("drill-not-served", Severity.ERROR, target, text, hint)
    if outcome.whole_after is not None:
        text = f"all servers were healthy {outcome.whole_after:.1f} s after it came back"
        yield Finding("drill-whole-again", Severity.INFO, target, text)
    else:
        text = f"not all servers were healthy after it came back: {outcome.lacking}"
        yield Finding("drill-not-whole-again", Severity.ERROR, target, text, "run a deploy: it says what is wrong")
    if outcome.left:
        text = f"{outcome.left:,} keys of the drill could not be removed; they expire by themselves"
        yield Finding("drill-keys-left", Severity.WARNING, target, text)


def _validity(outcome: DrillOutcome) -> Iterator[Finding]:
    led = [told for told in outcome.told if told.shard in outcome.target.shards]
    few = [told.shard for told in outcome.told if told.acknowledged < LEAST_WRITES]
    felt = not led or outcome.failovers or any(told.refused + told.unknown for told in led)
    if few or not felt:
        text = (
            f"fewer than {LEAST_WRITES} writes were acknowledged in {', '.join(few)}"
            if few
            else "no write was disturbed"
        )
        hint = "check that the fault had an effect, and read the servers' logs of that time"
        yield Finding("drill-shows-nothing", Severity.ERROR, str(outcome.target), text, hint)


def _shard(told: ShardWrites, outcome: DrillOutcome) -> Finding:
    counts = f"{told.acknowledged:,} writes acknowledged, {told.refused:,} refused, {told.unknown:,} without an answer"
    gaps = f"at most {told.gap:.2f} s without an acknowledged write and {told.read_gap:.2f} s without a read"
    text = f"{counts}; {gaps}, at one write in {outcome.interval * 1000:.0f} ms"
    if told.lost is None:
        hint = f"shardwright deploy {ENVIRONMENT}  starts the servers that are down; then drill again"
        return Finding("drill-not-read-back", Severity.ERROR, told.shard, f"{text}; they could not be read back", hint)
    if told.lost == 0:
        return Finding("drill-nothing-lost", Severity.INFO, told.shard, f"{text}; no acknowledged write is lost")
    first, last = told.window or (0.0, 0.0)
    lost = f"{told.lost:,} of the acknowledged are lost, acknowledged {first:.2f} to {last:.2f} s after the fault"
    hint = "replication is asynchronous: WAIT 1 after writes that matter, or min-replicas-to-write, limits the loss"
    return Finding("drill-writes-lost", Severity.WARNING, told.shard, f"{text}; {lost}", hint)
