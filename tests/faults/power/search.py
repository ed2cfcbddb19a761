"""Plays cuts one after the other. A deployment that is whole again serves the next cut, too."""

from __future__ import annotations

import shutil
import subprocess
from collections import deque
from dataclasses import dataclass

from tests.docs.pages import ROOT
from tests.faults.checker import Problem, Unsettled
from tests.faults.power.histories import Cut
from tests.faults.power.outage import Outage, require_success
from tests.faults.power.project import Project
from tests.faults.power.verdict import LIMIT, Result, judge


@dataclass(frozen=True)
class Verdict:
    """`result` is None if the history did not get as far as its cut."""

    cut: Cut
    result: Result | None
    problems: list[Problem]

    def __str__(self):
        title = f"cut {self.cut.number} ({self.cut.setup}; {self.cut.history}): {self.result}"
        lines = [f"{title}: {'FAILED' if self.problems else 'ok'}"]
        return "\n".join(lines + [f"  {str(problem)[:900]}" for problem in self.problems])


def search(lab, cuts, directory, source=ROOT / "src", limit=LIMIT):
    """Yields the `Verdict` of each cut. A failed one leaves its disks and logs in `directory`/cut-NUMBER."""
    project, writes = None, []
    # A twin that stays down is watched for the whole limit. The next cut does not wait for that.
    waiting = deque()
    for cut in cuts:
        folder = directory / f"cut-{cut.number}"
        folder.mkdir(parents=True)
        is_new = project is None or project.setup != cut.setup
        if is_new:
            project, writes = Project(directory / f"project-{cut.number}", lab, cut.setup, source), []
        outage = Outage(project, writes, cut, folder, limit)
        try:
            if is_new:
                outage.command = project.deploy()
                require_success(outage.command)
            waiting.append((outage, outage.play()))
        except (Unsettled, subprocess.TimeoutExpired) as reason:
            yield Verdict(cut, None, [Problem("not-played", str(reason))])
        finally:
            if outage.command:
                outage.command.kill()
            project.copy_journals(folder)
            shutil.copy(project.directory / "test.log", folder)
        if not outage.is_whole:
            project = None
        while waiting and (project is None or waiting[0][0].twin.done()):
            yield _verdict(*waiting.popleft())
    while waiting:
        yield _verdict(*waiting.popleft())


def _verdict(outage, result):
    result.twin = outage.twin.result()
    problems = judge(result, outage.limit)
    if not problems:
        shutil.rmtree(outage.directory)
    return Verdict(outage.cut, result, problems)
