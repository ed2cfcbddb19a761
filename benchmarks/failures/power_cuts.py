"""Cuts the power of three lab hosts 100 times, with random histories, and compares us with plain servers.

    sudo python -m benchmarks.failures.power_cuts [--seed 1] [--cuts 100] [--part K/N] [--records DIRECTORY] [--keep]

Each cut leaves a file in the directory of records, and a cut that has its file is not played again. So parts can run
side by side or on several machines, and a last run without ``--part`` plays what is missing and prints the whole table.
After a change of the code, use another directory.
"""

from __future__ import annotations

import argparse
import json
import sys
from dataclasses import asdict
from pathlib import Path
from typing import Any

from benchmarks.common import ROOT, BenchmarkError, Spread, load, save, table, write_section
from tests.faults.power.command import add_options, play
from tests.faults.power.histories import draw_cuts
from tests.faults.power.search import Verdict
from tests.faults.power.verdict import LIMIT

Record = dict[str, Any]
MODES = {"cluster": "cluster", "sentinel": "Sentinels"}
FILE_SYSTEMS = {"ext4": "ext4", "xfs": "XFS"}
SIDES = {"ours": "shardwright", "twin": "plain servers"}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_options(parser, cuts=100)
    parser.add_argument("--records", type=Path, default=ROOT / "build/power-cuts", metavar="DIRECTORY")
    parser.add_argument("--keep", action="store_true", help="write benchmarks/README.md and benchmarks/results")
    options = parser.parse_args()
    options.records.mkdir(parents=True, exist_ok=True)
    files = {
        cut: options.records / f"{options.seed}-{cut.number}.json" for cut in draw_cuts(options.seed, options.cuts)
    }
    unplayed = 0
    if missing := [cut for cut, file in files.items() if not file.exists()]:
        for verdict in play(options, missing):
            if verdict.result:
                draft = files[verdict.cut].with_suffix(".new")
                draft.write_text(json.dumps(record_of(verdict)))
                draft.replace(files[verdict.cut])
            else:
                unplayed += 1
    records = [json.loads(file.read_text()) for file in files.values() if file.exists()]
    if not records:
        raise BenchmarkError("no cut was played")
    text = report(options.seed, options.cuts, records)
    print(text)
    if options.keep:
        save("power_cuts", {"seed": options.seed, "cuts": records})
        write_section("power_cuts", text)
    return int(unplayed > 0 or any(record["problems"] for record in records))


def record_of(verdict: Verdict) -> Record:
    cut, result = verdict.cut, verdict.result
    record = {"number": cut.number, **asdict(cut.setup), "history": str(cut.history), "all_return": result.all_return}
    record |= {"confirmed": result.confirmed, "scars": result.scars, "may_stay_down": result.reasons}
    for side, service in {"ours": result.ours, "twin": result.twin, "after_deploy": result.after_deploy}.items():
        record[side] = None
        if service and service.is_up:
            record[side] = {"seconds": service.seconds, "lost": service.lost, "lost_synced": service.lost_synced}
    return record | {"problems": [problem.kind for problem in verdict.problems], "load": load()}


def report(seed: int, planned: int, records: list[Record]) -> str:
    complete_rows, incomplete_rows = [], []
    for mode, name in MODES.items():
        of_mode = [record for record in records if record["mode"] == mode]
        for kind, file_system in FILE_SYSTEMS.items():
            group = [record for record in of_mode if record["all_return"] and record["file_system"] == kind]
            complete_rows += [[f"{name}, {file_system}", *cells(group, side)] for side in SIDES if group]
        group = [record for record in of_mode if not record["all_return"]]
        deployed = [record["after_deploy"] for record in group if record["after_deploy"]]
        incomplete_rows.append([name, *cells(group, "ours"), str(sum(not one["lost_synced"] for one in deployed))])
        incomplete_rows.append([name, *cells(group, "twin"), ""])
    heads = ["deployment", "started by", "cuts", f"served in {LIMIT} s", "served, synced writes lost", "seconds"]
    both = [record for record in records if record["ours"] and record["twin"]]
    ours, twin = (sum(record[side]["lost"] for record in both) for side in SIDES)
    failures = [f"{record['number']} ({', '.join(record['problems'])})" for record in records if record["problems"]]
    scarred = sum(bool(record["scars"]) for record in records)
    paragraphs = [
        f"Seed {seed}, {len(records)} of {planned} cuts. {scarred} left a file empty, or with "
        f"zeros at its end. Load: {Spread.of(record['load'] for record in records).text()}.",
        "All hosts return with their disks:",
        table(heads, complete_rows),
        "One host stays off, or is reinstalled:",
        table([*heads, "served after one deploy"], incomplete_rows),
        f"In the {len(both)} cuts after which both served by themselves, shardwright lost {ours:,} of "
        f"{sum(record['confirmed'] for record in both):,} confirmed writes, and the plain servers {twin:,}.",
        f"Cuts that failed a check: {', '.join(failures) or 'none'}.",
    ]
    if len(records) < planned:
        numbers = " ".join(str(record["number"]) for record in records)
        paragraphs.append(f"**These are not all cuts**, but those of `--only {numbers}`.")
    return "\n\n".join(paragraphs)


def cells(records: list[Record], side: str) -> list[str]:
    """What one side served without a command."""
    services = [record[side] for record in records if record[side]]
    times = [service["seconds"] for service in services if not service["lost_synced"]]
    counts = (len(records), sum(seconds <= LIMIT for seconds in times), len(services) - len(times))
    return [SIDES[side], *map(str, counts), Spread.of(times).text(0) if times else ""]


if __name__ == "__main__":
    sys.exit(main())
