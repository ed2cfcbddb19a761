"""All cases of all modes."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from random import Random

from tests.kit.fake_runs.cluster_trial import ClusterTrial
from tests.kit.fake_runs.effects import Effect, Way
from tests.kit.fake_runs.judge import Case, Crash, Trial
from tests.kit.fake_runs.remounts import ClusterRemount, SentinelRemount
from tests.kit.fake_runs.sentinels.trial import SentinelTrial
from tests.kit.fake_runs.takeovers import ClusterTakeover, SentinelTakeover

TRIALS = (ClusterTrial, SentinelTrial, ClusterTakeover, SentinelTakeover, ClusterRemount, SentinelRemount)
EDITS = {name: edit for kind in TRIALS for name, edit in kind.edits.items()}


def trial_of(case: Case) -> Trial:
    return next(kind for kind in TRIALS if case.edit in kind.edits)(case)


@cache
def effects_of(edit: str) -> tuple[Effect, ...]:
    """All effects of an undisturbed run."""
    trial = trial_of(Case(edit, 0, Way.KILL, Crash.NONE))
    failure = trial.run_first()
    assert bool(failure) != EDITS[edit].finishes, failure
    return tuple(trial.effects.log)


def cases_of(edit: str, seed: int = 0) -> Iterator[Case]:
    """Each effect with each way. The seed deals the four crashes to the four ways, and picks the rest."""
    random = Random(f"{edit} {seed}")
    for last in range(1, len(effects_of(edit)) + 1):
        for way, crash in zip(Way, random.sample(list(Crash), 4), strict=True):
            reverted = not (EDITS[edit].finishes and EDITS[edit].repeats) or (
                EDITS[edit].reverts and random.random() < 0.5
            )
            yield Case(edit, last, way, crash, random.choice((0, 0, 0, 1, 2, 3)), reverted)
