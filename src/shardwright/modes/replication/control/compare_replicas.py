"""`compare_replicas`: the findings of ``verify --deep``, in any mode. One replica at a time limits the load."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import Moment, Progress, ProgressEvent
from shardwright.model.report import Finding, Severity
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import count
from shardwright.modes.replication.control.compare_keys import ComparisonError, Difference, KeyComparison
from shardwright.ports import Clock, Transport
from shardwright.server.replies import printable

EXAMPLES = 5
"""Differences after which the comparison of a replica ends."""
_PHASE = "compare replicas"
_AGAIN = f"shardwright verify {ENVIRONMENT} --deep"


def compare_replicas(
    shards: Sequence[ShardState], transport: Transport, clock: Clock, progress: Progress
) -> list[Finding]:
    """Compare every key of each replica that is in sync. Do not use the transport for anything else afterwards."""
    comparisons = [KeyComparison(s.primary, replica, transport, clock) for s in shards for replica in s.replicas]
    progress(ProgressEvent(Moment.STARTED, _PHASE, count(len(comparisons), "replica")))
    findings = [finding for comparison in comparisons for finding in _findings(comparison, progress)]
    failed = any(finding.severity is Severity.ERROR for finding in findings)
    progress(ProgressEvent(Moment.FAILED if failed else Moment.FINISHED, _PHASE))
    return findings


def uncompared(subject: str, reason: str) -> Finding:
    """The finding for a comparison that did not get to its end."""
    hint = f"when all servers answer and no slot moves: {_AGAIN}"
    return Finding("replica-uncompared", Severity.ERROR, subject, f"{subject} was not compared in full: {reason}", hint)


def _findings(comparison: KeyComparison, progress: Progress) -> Iterator[Finding]:
    replica, primary = str(comparison.replica), comparison.primary

    def show_progress() -> None:
        done = min(comparison.read, comparison.total)
        progress(ProgressEvent(Moment.WAITING, _PHASE, f"keys of {replica}", done, comparison.total))

    differences: list[Difference] = []
    try:
        differences.extend(islice(comparison.differences(show_progress), EXAMPLES))
    except ComparisonError as error:
        yield uncompared(replica, printable(str(error)))
        if not differences:
            return
    if differences:
        amount = f"{EXAMPLES} or more keys" if len(differences) == EXAMPLES else count(len(differences), "key")
        text = f"{replica} differs from its primary {primary} in {amount}: {'; '.join(map(_worded, differences))}"
        hint = "do not fail over to it, or back it up. To copy it again: shardwright explain replica-differs"
        yield Finding("replica-differs", Severity.ERROR, replica, text, hint)
    elif comparison.unreadable:
        yield uncompared(replica, f"{count(comparison.unreadable, 'read')} met keys that the servers do not serve")
    else:
        text = f"{replica} has the same keys, types, values and TTLs as {primary}: {count(comparison.read, 'key')} read"
        if comparison.changing:
            text += f"; clients wrote {comparison.changing:,} meanwhile, which could not be judged"
        if comparison.modules:
            text += f"; {comparison.modules:,} belong to modules, and their values were not compared"
        yield Finding("replica-equal", Severity.OK, replica, text)


def _worded(difference: Difference) -> str:
    name = printable(difference.key.decode("utf-8", "backslashreplace"), 60)
    return f"{name!r} in database {difference.database} {difference.how}"
