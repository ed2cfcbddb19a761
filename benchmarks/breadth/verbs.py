"""Times every verb through every front end, at a usual size and at ten times that.

    sudo .venv/bin/python -m benchmarks.breadth.verbs [NAME ...] [--seed 1] [--rounds 1] [--all] [--keep]

A case has a name such as `servers=60/restart/cli`. NAME selects the cases that contain it; `*` stands for any text.
Each result is written at once, and the same command continues with the cases that are missing.
"""

from __future__ import annotations

import argparse
import compileall
import sys
import time
import traceback
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import asdict
from fnmatch import fnmatchcase
from itertools import groupby
from pathlib import Path

from benchmarks.breadth.cases import Case, all_cases
from benchmarks.breadth.commands import deployment_of
from benchmarks.breadth.deployment import Deployment
from benchmarks.breadth.meter import QUIET, busy_cores
from benchmarks.breadth.pods import Pods
from benchmarks.breadth.records import Record, Records, about, report
from benchmarks.common import ROOT, BenchmarkError, machine, run, save, write_section


def main() -> int:
    """Measure what is missing, and print the tables. Returns 1 if a case has failed."""
    options = _options()
    cases = [*all_cases(tiny=options.tiny, loopback=options.loopback)]
    if options.checkout != ROOT:
        cases = [case for case in cases if not case.scene.in_memory]  # they run in this process
    records = Records(options.results)
    try:
        chosen = selected(cases, options.names, with_extras=options.all)
        if options.list:
            print("\n".join(case.name for case in chosen))
            return 0
        if options.again:
            records.forget(chosen)
        failed = _measure_missing(chosen, records, options)
        print(report(chosen, records))
        if failed:
            raise BenchmarkError("these cases have failed:\n  " + "\n  ".join(failed))
        if options.keep:
            keep(cases, records, options.seed)
    except BenchmarkError as error:
        print(f"ERROR {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("interrupted; to continue, run it again, without --again", file=sys.stderr)
        return 130
    return 0


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="only these cases, and their peers")
    parser.add_argument("--list", action="store_true", help="only print the names of the cases")
    parser.add_argument("--all", action="store_true", help="also the slow cases, and each front end in each scene")
    parser.add_argument("--seed", type=int, default=1, help="for keys and passwords (default 1)")
    parser.add_argument("--rounds", type=int, default=1, help="runs of each case; tables have the median (default 1)")
    parser.add_argument("--again", action="store_true", help="forget the earlier results of these cases")
    parser.add_argument("--tiny", action="store_true", help="one tiny size, to see that the cases work")
    parser.add_argument("--loopback", action="store_true", help="no lab and no root: all servers run on this machine")
    parser.add_argument("--checkout", type=Path, default=ROOT, help="time another checkout, with our dependencies")
    parser.add_argument("--results", type=Path, help="the file of the results (default: in build/breadth)")
    parser.add_argument("--keep", action="store_true", help="write benchmarks/results")
    options = parser.parse_args()
    options.checkout = options.checkout.resolve()
    if not (options.checkout / "src/shardwright").is_dir():
        parser.error(f"{options.checkout} is no checkout of shardwright")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    variants = {
        "tiny": options.tiny,
        "loopback": options.loopback,
        options.checkout.name + "-checkout": options.checkout != ROOT,
    }
    given = [name for name, is_given in variants.items() if is_given]
    if options.keep and given:
        parser.error("--keep does not go with --tiny, --loopback or --checkout")
    options.results = options.results or ROOT / "build/breadth" / (
        "-".join([f"seed-{options.seed}", *given]) + ".jsonl"
    )
    return options


def selected(cases: Sequence[Case], names: Sequence[str], *, with_extras: bool) -> list[Case]:
    """The cases that contain one of the names, and their peers; without names, all.

    Raises:
        BenchmarkError: a name selects nothing.
    """
    offered = [case for case in cases if with_extras or not case.is_extra]
    wanted = set()
    for name in names or ["*"]:
        matches = [case for case in offered if fnmatchcase(case.name, f"*{name}*")]
        if not matches:
            raise BenchmarkError(f"no case has {name!r} in its name; see --list, and --list --all")
        for case in matches:
            wanted.add((case.scene.name, case.value, case.command, case.front_end))
            if peer := case.command.peer:
                wanted.add((case.scene.name, case.value, peer, peer.front_ends[0]))
    return [case for case in offered if (case.scene.name, case.value, case.command, case.front_end) in wanted]


def _measure_missing(cases: Sequence[Case], records: Records, options: argparse.Namespace) -> list[str]:
    """Returns the names of those that have failed."""
    compileall.compile_dir(options.checkout / "src", quiet=2)
    described = run(["git", "-C", options.checkout, "describe", "--always", "--dirty", "--exclude=*"])
    commit = options.checkout.name if described.code else described.text.strip()
    began, failed = time.monotonic(), []
    for _, group in groupby(cases, lambda case: (case.scene.name, case.value)):
        together = [*group]
        missing = []
        for done in range(options.rounds):
            missing += [case for case in together if len(records.of(case.name)) <= done]
        if not missing:
            continue
        busy = busy_cores(patience=1 if options.tiny else 20)
        with _stage(missing[0], options) as stage:
            for case in missing:
                try:
                    figures = case.command.measure(stage, case.front_end)
                except Exception as error:  # whatever it is, the other cases still get their figures
                    failed.append(case.name)
                    outcome = f"FAILED: {error if isinstance(error, BenchmarkError) else traceback.format_exc()}"
                else:
                    records.add(Record(case.name, commit, machine()["cpu"], busy, figures))
                    outcome = f"{figures.wall:.2f} s, {figures.cpu:.2f} s of CPU, {figures.memory:.0f} MB"
                print(
                    f"[{(time.monotonic() - began) / 60:.1f} min] {case.name}: {outcome}", file=sys.stderr, flush=True
                )
    return failed


def _stage(case: Case, options: argparse.Namespace) -> AbstractContextManager[Deployment | Pods]:
    size = case.scene.size(case.value)
    if case.scene.in_memory:
        return nullcontext(Pods(size, options.seed))
    return deployment_of(size, options.seed, options.checkout, has_lab=case.scene.in_lab and not options.loopback)


def keep(cases: Sequence[Case], records: Records, seed: int) -> None:
    """Write all results to the page.

    Raises:
        BenchmarkError: a case of the usual run is missing, or the machine had other work.
    """
    if missing := [case.name for case in cases if not case.is_extra and not records.of(case.name)]:
        raise BenchmarkError(f"{len(missing)} cases have no result, such as {missing[0]}; run without a NAME")
    kept = [record for case in cases for record in records.of(case.name)]
    if disturbed := dict.fromkeys(record.case.partition("/")[0] + "/" for record in kept if record.busy > QUIET):
        raise BenchmarkError(f"the machine had other work; when it is quiet, run with: --again {' '.join(disturbed)}")
    save("breadth", {"seed": seed, "runs": [asdict(record) for record in kept]})
    write_section("breadth", f"{about(kept, seed)}\n\n{report(cases, records)}")


if __name__ == "__main__":
    sys.exit(main())
