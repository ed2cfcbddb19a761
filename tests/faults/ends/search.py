"""Chooses and plays cases. A sample keeps its deployment, until a run fails or its change has no way back."""

from __future__ import annotations

import random
import shutil
from dataclasses import replace
from itertools import count

from tests.faults.ends.changes import Commit
from tests.faults.ends.ending import ENDINGS
from tests.faults.ends.judge import Case, judge

THEN = ("same", "reverted")


def draw_effect(effects, chance):
    """The number of an effect; 0 if none is known. Each kind is as likely as any other, however often it is sent."""
    numbers = {}
    for number, effect in enumerate(effects, 1):
        _peer, kind = effect.split(" ", 1)
        numbers.setdefault(kind, []).append(number)
    return chance.choice(numbers[chance.choice(sorted(numbers))]) if numbers else 0


class Search:
    """`fixed` has the fields of `Case` that the seed does not choose.

    Attributes:
        effects: those of each change, when it last ran to its end.
    """

    def __init__(self, site, seed, changes, **fixed):
        self.site, self.seed, self.fixed = site, seed, fixed
        self.changes = [one for one in changes if site.mode in one.modes and site.platform in one.platforms]
        self.effects = {}

    def sample(self, number):
        """The verdict of a run that was ended at a random effect, or was refused. Each family has its turn."""
        families = sorted({change.family for change in self.changes})
        lap, turn = divmod(number - 1, len(families))
        random.Random(f"{self.seed} {self.site.mode} lap {lap}").shuffle(families)
        family = [change for change in self.changes if change.family == families[turn]]
        chance = random.Random(f"{self.seed} {self.site.mode} {number}")
        # A change that is new, or has fewer effects than last time, runs to its end. Then the next try knows them.
        while True:
            fitting = [change for change in family if change.fits(self.site.commit or Commit())]
            change = chance.choice(fitting or family)
            effect = draw_effect(self.effects.get(change.name, ()), chance)
            verdict = self._play(self._case(change, effect, chance), number)
            was_ended = verdict.last_effect or verdict.exit_code
            if was_ended or verdict.problems or not verdict.effects or "effect" in self.fixed:
                return verdict

    def among_first(self, effects):
        """The verdict of the only change, ended at one of its first effects. That saves the run that lists them."""
        (change,) = self.changes
        chance = random.Random(f"{self.seed} {self.site.mode} {change.name}")
        return self._play(self._case(change, chance.randint(1, effects), chance), change.name)

    def every_effect(self):
        """Yields the verdicts of each change, ended at its first effect, its second, and so on."""
        for change in self.changes:
            for effect in count(1):
                # A reverted commit leaves users and passwords, so the next run would skip their effects.
                if change.edit:
                    self.site.commit = None
                chance = random.Random(f"{self.seed} {change.name} {effect}")
                verdict = self._play(self._case(change, effect, chance), f"{change.name}-{effect}")
                yield verdict
                if not verdict.last_effect:
                    break

    def _case(self, change, effect, chance):
        ending, crash, then = (chance.choice(choices) for choices in (ENDINGS, self.site.crashes, THEN))
        if change.one_way:
            then = "same"
        elif "harmful" in change.edit:
            then = "reverted"
        return replace(Case(change.name, ending, effect, crash=crash, then=then), **self.fixed)

    def _play(self, case, name):
        log = self.site.directory / "test.log"
        log.write_text("")
        verdict = judge(self.site, case)
        if verdict.problems:
            folder = self.site.directory.with_name(f"run-{name}")
            folder.mkdir(exist_ok=True)
            shutil.copy(log, folder)
            self.site.copy_logs(folder)
            (folder / "verdict.txt").write_text("\n".join([str(verdict), *verdict.effects, ""]))
        if verdict.exit_code is not None and not verdict.last_effect and "not-played" not in verdict.kinds:
            self.effects[case.change] = verdict.effects
        return verdict
