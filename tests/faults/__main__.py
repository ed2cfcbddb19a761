"""Searches for data loss on real servers, and prints one line a round. See README.md in this directory."""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
import time
from pathlib import Path

from tests.faults import engines, sandbox
from tests.faults.faults import BAD_DISKS, FAULTS, SECOND_FAULTS, VICTIMS
from tests.faults.rounds import CHANGES, Series
from tests.kit.conditions.table import CONDITIONS, USUAL
from tests.kit.engines.releases import Missing


def parse():
    parser = argparse.ArgumentParser("python -m tests.faults", description=__doc__)
    add = parser.add_argument
    add("--seed", type=int, default=1, help="chooses changes, faults, their moments and the writes")
    add("--rounds", type=int, default=10)
    add("--engine", choices=engines.ENGINES, default="valkey")
    add("--mode", choices=("cluster", "sentinel"), default="cluster")
    add("--change", choices=CHANGES, nargs="+", help="these changes in turn, instead of the seed's")
    add("--fault", choices=(*FAULTS, *BAD_DISKS), nargs="+", help="these faults in turn, instead of the seed's")
    add("--second", choices=SECOND_FAULTS, default="", help="with --fault: what else happens at the same moment")
    add("--victim", choices=sorted(set(VICTIMS)), help="instead of the seed's")
    add("--persistence", choices=("aof", "snapshots"), help="instead of the seed's")
    add("--databases", type=int, help="instead of the seed's")
    add("--upgrade-to", choices=engines.ENGINES, help="default: another build of the same version")
    add("--condition", choices=[name for name, one in CONDITIONS.items() if not one.evicts], help="see tests/kit")
    add("--node-timeout", type=int, default=3, metavar="SECONDS")
    add("--without", choices=("guard", "database-rule", "imports"), nargs="+", default=(), help="switch these off")
    add("--logs", type=Path, help="where failed rounds keep their files; default: the temporary directory")
    return parser.parse_args()


def play(options, seed, rounds):
    """Play rounds on a new deployment until one fails. Returns how many were played, and whether all passed."""
    series = Series(options.directory / f"seed-{seed}", options, seed)
    try:
        result = series.begin()
        while not result.problems and series.number < rounds:
            start = time.monotonic()
            result = series.play()
            title = f"{options.engine} {options.mode} seed {seed} round {series.number}"
            print(f"{title} ({time.monotonic() - start:.0f} s): {result}", flush=True)
        if not result.problems:
            result = series.finish()
    finally:
        series.deployment.end()
    if result.problems:
        series.keep(result)
        print(
            f"  seed {seed}, {result.change}: {str(result.problems[0])[:300]}\n  logs: {series.directory}", flush=True
        )
    else:
        shutil.rmtree(series.directory, ignore_errors=True)
    return max(series.number, 1), not result.problems


def main():
    options = parse()
    try:  # before the network is gone
        programs = {
            name: engines.redis_program(name) for name in {options.engine, options.upgrade_to} - {"valkey", None}
        }
    except Missing as missing:
        sys.exit(str(missing))
    if not sandbox.is_inside():
        if reason := sandbox.why_unavailable():
            sys.exit(f"the test needs namespaces of its own: {reason}")
        sandbox.enter()
    prefix = f"faults-{options.engine}-{options.mode}-{options.seed}-"
    if options.logs:
        Path(options.logs).mkdir(parents=True, exist_ok=True)
    options.directory = Path(tempfile.mkdtemp(prefix=prefix, dir=options.logs)).resolve()
    options.programs = {name: engines.install_redis(path, options.directory / name) for name, path in programs.items()}
    sandbox.prepare(options.directory)
    seed, left, failures = options.seed, options.rounds, 0
    options.condition = CONDITIONS.get(options.condition, USUAL)
    with options.condition.variables() as options.variables:
        while left > 0:
            played, passed = play(options, seed, left)
            seed, left, failures = seed + 1, left - played, failures + (not passed)
    if not failures:
        shutil.rmtree(options.directory)
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
