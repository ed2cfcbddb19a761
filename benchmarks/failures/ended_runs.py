"""Ends deploys to three lab hosts at a random effect, crashes a server or a host, and judges what clients find.

    sudo python -m benchmarks.failures.ended_runs [--mode cluster|sentinel] [--runs 100] [--minutes N]
        [--records DIRECTORY] [--keep]

Each run leaves a file in the directory of records, and a run that has its file is not played again. So the modes can
run side by side, and ``--minutes 0`` only prints the table of both. After a change of the code, use another directory.
"""

from __future__ import annotations

import argparse
import json
import math
import sys
import time
from dataclasses import asdict
from pathlib import Path
from typing import Any

from benchmarks.common import ROOT, BenchmarkError, Spread, load, save, table, write_section
from tests.faults.ends.changes import EDITS
from tests.faults.ends.command import open_site
from tests.faults.ends.judge import Verdict
from tests.faults.ends.search import Search

Record = dict[str, Any]
MODES = {"cluster": "cluster", "sentinel": "Sentinels"}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mode", choices=MODES, help="default: one after the other")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--runs", type=int, default=100, help="for each mode")
    parser.add_argument("--minutes", type=float, default=math.inf, help="begin no run after this time")
    parser.add_argument("--records", type=Path, default=ROOT / "build/ended-runs", metavar="DIRECTORY")
    parser.add_argument("--keep", action="store_true", help="write benchmarks/results")
    options = parser.parse_args()
    options.records.mkdir(parents=True, exist_ok=True)
    deadline = time.monotonic() + 60 * options.minutes
    files: list[Path] = []
    for mode in MODES:
        stem = options.records / f"{options.seed}-{mode}"
        of_mode = {number: Path(f"{stem}-{number}.json") for number in range(1, options.runs + 1)}
        missing = {number: file for number, file in of_mode.items() if not file.exists()}
        if missing and options.mode in (mode, None) and time.monotonic() < deadline:
            play(mode, options.seed, missing, Path(f"{stem}-effects.json"), deadline)
        files += of_mode.values()
    records = [json.loads(file.read_text()) for file in files if file.exists()]
    if not records:
        raise BenchmarkError("no run was played")
    text = report(options.seed, records)
    print(text)
    if options.keep:
        save("ended_runs", {"seed": options.seed, "runs": records})
        write_section("ended_runs", text)
    return int(any(record["problems"] for record in records))


def play(mode: str, seed: int, files: dict[int, Path], effects: Path, deadline: float) -> None:
    """`effects` keeps the effects of each edit, because it takes a whole deploy to list them."""
    with open_site("hosts", mode) as site:
        search = Search(site, seed, EDITS)
        if effects.exists():
            search.effects = json.loads(effects.read_text())
        for number, file in files.items():
            if time.monotonic() >= deadline:
                return
            verdict = search.sample(number)
            print(f"{mode} {number}: {verdict}", flush=True)
            write_whole(effects, search.effects)
            write_whole(file, {"mode": mode, "number": number, **record_of(verdict)})


def write_whole(file: Path, content: object) -> None:
    draft = file.with_suffix(".new")
    draft.write_text(json.dumps(content))
    draft.replace(file)


def record_of(verdict: Verdict) -> Record:
    return asdict(verdict.case) | {
        "last_effect": verdict.last_effect,
        "waits": {moment: round(seconds, 1) for moment, seconds in verdict.waits.items()},
        "acknowledged": verdict.acknowledged,
        "lost_by_crash": verdict.lost_by_crash,
        "lost": verdict.lost,
        "problems": verdict.kinds,
        "load": load(),
    }


def report(seed: int, records: list[Record]) -> str:
    heads = ["deployment", "runs", "passed", "served after the end, s", "served after the crash, s"]
    heads += ["acknowledged writes", "lost by the crash alone", "lost otherwise"]
    rows, failures = [], []
    for mode, name in MODES.items():
        group = [record for record in records if record["mode"] == mode]
        failed = [record for record in group if record["problems"]]
        row = [name, str(len(group)), str(len(group) - len(failed))]
        for moment in ("end", "crash"):
            waits = [record["waits"][moment] for record in group if moment in record["waits"]]
            row.append(Spread.of(waits).text() if waits else "")
        for field in ("acknowledged", "lost_by_crash", "lost"):
            row.append(f"{sum(record[field] for record in group):,}")
        rows.append(row)
        failures += [f"{name} {one['number']} ({one['change']}: {', '.join(one['problems'])})" for one in failed]
    by_itself = sum(not record["last_effect"] for record in records)
    paragraphs = [
        f"Seed {seed}. {by_itself} of the {len(records)} runs ended by themselves, as a refused edit does. "
        f"Load: {Spread.of(record['load'] for record in records).text()}.",
        table(heads, rows),
        f"Runs that failed a check: {', '.join(failures) or 'none'}.",
    ]
    return "\n\n".join(paragraphs)


if __name__ == "__main__":
    sys.exit(main())
