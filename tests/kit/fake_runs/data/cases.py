"""All cases of the verbs that carry data."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from random import Random

from tests.kit.fake_runs.data.trial import data_trial
from tests.kit.fake_runs.data.verbs import DATA_VERBS
from tests.kit.fake_runs.effects import Way
from tests.kit.fake_runs.judge import Case, Crash


def flaws_of(case: Case) -> dict[str, str]:
    with data_trial(case) as trial:
        return trial.play()


@cache
def effects_of(verb: str) -> tuple[str, ...]:
    """The names of all effects of an undisturbed run."""
    with data_trial(Case(verb, 0, Way.KILL, Crash.NONE)) as trial:
        failure = trial.run_first()
    assert not failure, failure
    return tuple(effect.name for effect in trial.effects.log)


def cases_of(verb: str, seed: int = 0) -> Iterator[Case]:
    """Each effect with each way. The seed deals the four crashes to the four ways, and picks the rest."""
    random = Random(f"{verb} {seed}")
    bounds = [n for n, name in enumerate(effects_of(verb), start=1) if DATA_VERBS[verb].between in ("", name)]
    for last in range(bounds[0], bounds[-1] + 1):
        for way, crash in zip(Way, random.sample(list(Crash), 4), strict=True):
            reverted = DATA_VERBS[verb].reverts and random.random() < 0.5
            yield Case(verb, last, way, crash, random.choice((0, 0, 1, 2)), reverted)
