"""Compares replicas with their primaries, in any mode: for the proof, and before a failover or a backup.

All replicas are sampled at once. A deep comparison reads one replica of each shard at a time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import NamedTuple

from shardwright.members.replication.control import sample_replicas as sampling
from shardwright.members.replication.control.batch_digests import LONGEST_NAME
from shardwright.members.replication.control.compare_indexes import compare_indexes
from shardwright.members.replication.control.compare_keys import SECOND_LOOK, ComparisonError, Difference, KeyComparison
from shardwright.members.replication.control.key_digests import oversized_note
from shardwright.members.replication.control.sample_replicas import Counts, Links, Sample
from shardwright.members.replication.control.save_files import WaitContext
from shardwright.members.replication.recopy import Differences, ReplicaDifference, recopy_hint
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import PhaseProgress, reporting
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import count, size
from shardwright.parallel import run_parallel
from shardwright.server.replies import printable

EXAMPLES = 5
"""Differences after which the comparison of a replica ends."""
DEEP_TIMEOUT = 30.0
"""Seconds for one exchange of a deep comparison, and for the replica to catch up."""
FRESH = 10.0
"""Seconds after its end for which a comparison can serve as the proof."""
AT_ONCE = 16
"""Shards at a time. More would only wait for this process."""


@dataclass
class _Result:
    """What is known of one replica. The counts of `sample` are confirmed; `keys` are the confirmed differences."""

    comparison: KeyComparison
    sample: Sample
    keys: list[Difference] = field(default_factory=list)

    @property
    def has_other_keys(self) -> bool:
        """Whether more than its search indexes differ."""
        return bool(self.sample.errors or self.sample.counts or self.keys)

    @property
    def difference(self) -> str:
        """A sentence that says how the replica differs; empty if no difference was found."""
        parts = []
        if self.sample.errors:
            parts.append(f"it could not run {count(self.sample.errors, 'replicated command')} (see its log)")
        for database, (wanted, found) in self.sample.counts.items():
            parts.append(f"it has {count(found, 'key')} in database {database}, not {wanted:,}")
        if self.sample.index_difference:
            parts.append(self.sample.index_difference)
        parts += map(_worded, self.keys)
        if len(self.keys) == EXAMPLES:
            parts.append("there may be more")
        replica, primary = self.comparison.replica, self.comparison.primary
        return f"{replica} differs from its primary {primary}: {'; '.join(parts)}" if parts else ""


class ReplicaComparison(NamedTuple):
    """One comparison of replicas with their primaries. `ended` is by the run's clock."""

    links: Links
    deep: bool
    results: Sequence[_Result]
    ended: float

    @property
    def differing(self) -> Differences:
        """The replicas that differ from their primaries, and how."""
        differing = {}
        for result in self.results:
            if result.difference:
                difference = ReplicaDifference(result.difference, result.has_other_keys, result.sample.lacks_index)
                differing[result.comparison.replica] = difference
        return differing


def compare_replicas(links: Links, context: WaitContext, *, deep: bool = False) -> ReplicaComparison:
    """Compare each replica with its primary: a sample, or with `deep` every key."""
    results = _compare(links, context, deep=deep)
    return ReplicaComparison(links, deep, results, context.clock.now())


def differing_replicas(links: Links, context: WaitContext) -> dict[Seat, ReplicaDifference]:
    """The replicas that must not stand in for their primaries, by a sample: they have other keys, or lack an index."""
    differing = compare_replicas(links, context).differing
    return {seat: how for seat, how in differing.items() if how.needs_copy or how.lacks_index}


def replica_findings(
    name: str, links: Links, context: WaitContext, *, deep: bool, earlier: ReplicaComparison | None = None
) -> list[Finding]:
    """The findings of the comparison, for the deployment `name`.

    `earlier` is the comparison of a run that has changed nothing. If it still holds, no key is read again.
    """
    if earlier is not None and _still_holds(earlier, links, context, deep=deep):
        results = earlier.results
    else:
        results = _compare(links, context, deep=deep)
    findings = [finding for result in results for finding in _findings(result, deep=deep)]
    if findings or not results:
        return findings
    keys = count(sum(result.sample.read for result in results), "key")
    text = f"no difference on {count(len(results), 'replica')}: in key counts, a sample of {keys}, or failed commands"
    if large := sum(result.sample.large for result in results):
        text += f"; the values of {count(large, 'large key')} were not compared"
    if long_names := sum(result.sample.long_names for result in results):
        text += f"; {_long_names_note(long_names)}"
    return [Finding("replicas-match", Severity.OK, name, text)]


def _still_holds(earlier: ReplicaComparison, links: Links, context: WaitContext, *, deep: bool) -> bool:
    """Whether the same comparison has just ended with no doubt, and the servers' counters still agree.

    The counters show a replica that has lost its link since, or could not run a command, such as a canary's.
    """
    if not links or earlier.links != links or earlier.deep != deep:
        return False
    if context.clock.now() - earlier.ended > FRESH:
        return False
    findings = (finding for result in earlier.results for finding in _findings(result, deep=deep))
    if any(finding.severity is not Severity.OK for finding in findings):
        return False
    samples, _ = sampling.count_keys(links, context.transport)
    return not any(sample.failure or sample.errors or sample.counts for sample in samples.values())


def _compare(links: Links, context: WaitContext, *, deep: bool) -> list[_Result]:
    if not links:
        return []
    samples = sampling.sample_replicas(links, context.transport)
    _confirm_counts(links, samples, context)
    compare_indexes(links, samples, context)
    timeout = DEEP_TIMEOUT if deep else sampling.TIMEOUT
    results = [
        _Result(KeyComparison(primary, replica, context.transport, context.clock, timeout), samples[replica])
        for replica, primary in links.items()
    ]
    if deep:
        with reporting(context.progress, "compare replicas", count(len(results), "replica")) as progress:
            _compare_all_keys(results, progress)
        return results
    for result in results:
        if result.sample.suspects:
            _collect(result, result.comparison.confirm(result.sample.suspects))
    return results


def _confirm_counts(links: Links, samples: dict[Seat, Sample], context: WaitContext) -> None:
    """Keep only the unequal counts that two later looks show, too."""
    for _ in range(2):
        suspects = {replica: primary for replica, primary in links.items() if samples[replica].counts}
        if not suspects:
            return
        context.clock.sleep(SECOND_LOOK)  # a fixed hold: a difference counts only if it lasts
        for replica, later in sampling.count_keys(suspects, context.transport)[0].items():
            sample = samples[replica]
            confirmed: Counts = {db: counts for db, counts in later.counts.items() if db in sample.counts}
            sample.counts, sample.failure = confirmed, sample.failure or later.failure


def _compare_all_keys(results: Sequence[_Result], progress: PhaseProgress) -> None:
    by_replica = {result.comparison.replica: result for result in results}

    def run(comparison: KeyComparison) -> None:
        _collect(by_replica[comparison.replica], comparison.differences())

    compare_shards([result.comparison for result in results], run, progress)


def _collect(result: _Result, differences: Iterator[Difference]) -> None:
    try:
        for difference in islice(differences, EXAMPLES):
            result.keys.append(difference)
    except ComparisonError as error:
        result.sample.failure = str(error)


def _findings(result: _Result, *, deep: bool) -> Iterator[Finding]:
    comparison, failure = result.comparison, result.sample.failure
    replica = str(comparison.replica)
    if deep and comparison.unreadable and not failure:
        failure = f"{count(comparison.unreadable, 'read')} met keys that the servers do not serve"
    if result.difference:
        hint = recopy_hint(deep=deep and result.has_other_keys)
        if not result.has_other_keys and not result.sample.lacks_index:  # a full sync may delete the only definition
            hint = "note the definition with FT.INFO on the replica, and send its FT.CREATE to the primary"
        yield Finding("replica-differs", Severity.ERROR, replica, result.difference, hint, result.has_other_keys)
    elif failure:
        text = f"{replica} was not compared in full: {printable(failure)}"
        hint = f"fix that; then: shardwright verify {ENVIRONMENT}" + (" --deep" if deep else "")
        yield Finding("replica-uncompared", Severity.ERROR if deep else Severity.WARNING, replica, text, hint)
    elif deep:
        yield _without_difference(comparison)


def _without_difference(comparison: KeyComparison) -> Finding:
    replica, primary = str(comparison.replica), comparison.primary
    coverage = f"{count(comparison.read, 'key')} read"
    if comparison.changing:
        coverage += f"; clients wrote {comparison.changing:,} meanwhile, which could not be judged"
    if comparison.modules:
        coverage += f"; {comparison.modules:,} belong to modules, and their values were not compared"
    if comparison.oversized:
        coverage += f"; {oversized_note(comparison.oversized)}"
    if comparison.long_names:
        coverage += f"; {_long_names_note(comparison.long_names)}"
    if not comparison.oversized and not comparison.long_names:
        text = f"{replica} has the same keys, types, values and TTLs as {primary}: {coverage}"
        return Finding("replica-equal", Severity.OK, replica, text)
    # No second try would compare more, so this is no error.
    text = f"{replica} shows no difference from {primary}: {coverage}"
    hint = f"shrink such keys to have them compared; to see their names:  shardwright cli {ENVIRONMENT} {primary} --memkeys"
    return Finding("replica-uncompared", Severity.WARNING, replica, text, hint)


def _long_names_note(keys: int) -> str:
    return f"not compared: {count(keys, 'key')} with a name of over {size(LONGEST_NAME)}"


def _worded(difference: Difference) -> str:
    name = printable(difference.key.decode("utf-8", "backslashreplace"), 60)
    return f"{name!r} in database {difference.database} {difference.how}"


def compare_shards(
    comparisons: Sequence[KeyComparison], run: Callable[[KeyComparison], None], progress: PhaseProgress
) -> None:
    """Call `run` for each comparison. After an exception in any thread, all end before their next exchange.

    Shards are compared in parallel. The replicas of one primary take turns, so each server runs one script at a time.
    """
    shards: dict[Seat, list[KeyComparison]] = {}
    for comparison in comparisons:
        shards.setdefault(comparison.primary, []).append(comparison)

    def cancel() -> None:
        for comparison in comparisons:
            comparison.is_cancelled = True

    def run_in_turn(shard: Iterable[KeyComparison]) -> None:
        try:
            for comparison in shard:
                run(comparison)
        except BaseException:
            cancel()
            raise

    def report() -> None:
        total = sum(len(shard) * max(each.total for each in shard) for shard in shards.values())
        progress.tell("keys", min(total, sum(each.read for each in comparisons)), total)

    try:
        run_parallel(run_in_turn, shards.values(), limit=AT_ONCE, meanwhile=report)
    finally:
        cancel()
