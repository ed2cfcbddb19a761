"""Plays the lives of seeds or of files, and prints one line for each. See ../README.md."""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
import time
from collections import Counter
from dataclasses import replace
from pathlib import Path

from tests.faults.lives.draw import STEPS, draw
from tests.faults.lives.life import Life
from tests.faults.lives.player import play
from tests.faults.lives.shrink import shrink
from tests.faults.lives.sites import SITES, site_named


def parse():
    parser = argparse.ArgumentParser("python -m tests.faults.lives", description=__doc__)
    add = parser.add_argument
    add("files", nargs="*", type=Path, help="play these lives, instead of those of seeds")
    add("--on", choices=SITES, help="the site; default: that of the first file, or memory")
    add("--seed", type=int, default=1, help="the first seed")
    add("--lives", type=int, default=1, help="how many seeds")
    add("--steps", type=int, default=STEPS, help="at least so many in each life")
    add("--print", action="store_true", help="print the lives, and play none")
    add("--shrink", action="store_true", help="shrink each life that fails")
    add("--source", type=Path, help="the folder src of another checkout, to judge that")
    add("--logs", type=Path, help="where failed lives keep their files; default: the temporary directory")
    return parser.parse_args()


class Series:
    def __init__(self, site, options):
        if options.logs:
            options.logs.mkdir(parents=True, exist_ok=True)
        self.site, self.options = site, options
        self.directory = Path(tempfile.mkdtemp(prefix="lives-", dir=options.logs)).resolve()
        self.steps, self.faults, self.excused = 0, Counter(), Counter()

    def play(self, title, life):
        start, directory = time.monotonic(), self.directory / title
        result = play(life, self.site(directory, self.options.source))
        self.steps += result.steps
        self.excused += result.excused
        verdict = f"FAILED in step {result.steps}: {str(result.fault)[:600]}" if result.fault else "ok"
        print(f"{title} ({life.first_spec.mode}, {time.monotonic() - start:.0f} s): {verdict}", flush=True)
        if result.fault is None:
            shutil.rmtree(directory)
            return
        self.faults[result.fault.kind] += 1
        life = replace(life, site=self.site.name, steps=life.steps[: result.steps], about=result.fault.kind)
        (directory / "life.json").write_text(life.text())
        print(f"  to play it again: python -m tests.faults.lives {directory / 'life.json'}", flush=True)
        if self.options.shrink:
            text = shrink(life, self._kind_of).text()
            (directory / "shrunk.json").write_text(text)
            print(f"  {directory / 'shrunk.json'}:\n{text}", flush=True)

    def _kind_of(self, life):
        directory = self.directory / "shrinking"
        fault = play(life, self.site(directory, self.options.source)).fault
        shutil.rmtree(directory)
        return fault and fault.kind


def main():
    options = parse()
    lives = {f"{number}-{path.stem}": Life.read(path) for number, path in enumerate(options.files, 1)}
    names = {options.on} if options.on else {life.site for life in lives.values()} or {"memory"}
    if len(names) > 1:
        sys.exit(
            f"these lives are for {' and '.join(sorted(names))}, but a run has one site: play them apart, or add --on"
        )
    site = site_named(names.pop())
    for seed in range(options.seed, options.seed + options.lives) if not lives else ():
        lives[f"seed-{seed}"] = draw(seed, site, options.steps)
    if options.print:
        print("".join(life.text() for life in lives.values()), end="")
        return 0
    with site.prepared(lives.values(), options.source):
        series = Series(site, options)
        for title, life in lives.items():
            series.play(title, life)
    print(f"{len(lives)} lives on {site.name}, {series.steps} steps, {series.faults.total()} failed")
    for title, counts in (("faults", series.faults), ("excuses", series.excused)):
        print(f"{title}: {', '.join(f'{name} ({count})' for name, count in counts.most_common()) or 'none'}")
    if not series.faults:
        shutil.rmtree(series.directory)
    return int(bool(series.faults))


if __name__ == "__main__":
    sys.exit(main())
