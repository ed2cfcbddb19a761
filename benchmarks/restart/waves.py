"""Times `shardwright restart` with `max_unavailable: 34%` on lab hosts whose full syncs are slowed down, under a writer.

    python -m benchmarks.restart.waves [--hosts 6 24] [--instances 1] [--sync 5] [--peer] [--keep]    # as root

Without --peer, it compares each fleet with the first. With it, each fleet also restarts with the default of one host.
"""

from __future__ import annotations

import argparse
import re
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from benchmarks import common
from tests.kit.hosts.slow_fleet import SlowFleet
from tests.kit.lab import Lab
from tests.kit.projects.environments import CANARY
from tests.kit.traffic.writer import writing

WAVES, DEFAULT = "34%", "1"
_ESTIMATE = re.compile(r"total: .* about (?:(\d+) min )?([\d.]+) s, without")


@dataclass(frozen=True)
class Row:
    """One restart of a whole fleet. `waves` and `estimate` are from its plan; times are in seconds."""

    hosts: int
    servers: int
    max_unavailable: str
    waves: int
    seconds: float
    estimate: float
    writes: int
    failed_calls: int
    lost_writes: int
    load: float


def restart(fleet: SlowFleet, max_unavailable: str) -> Row:
    """Read the plan, and then restart all servers."""
    fleet.spec["max_unavailable"] = max_unavailable
    preview = fleet.must("restart", ".", "--dry").out
    estimate = _ESTIMATE.search(preview)
    if estimate is None:
        raise common.BenchmarkError(f"the plan has no estimate:\n{preview}")
    before = fleet.run_ids()
    with writing(6379, CANARY, fleet.hosts[0].address, pause=0.1) as writer:
        began = time.monotonic()
        result = fleet.must("restart", ".")
        seconds = time.monotonic() - began
    if before & fleet.run_ids():
        raise common.BenchmarkError(f"not all servers were restarted:\n{result}")
    row = Row(
        hosts=len(fleet.hosts),
        servers=len(fleet.servers),
        max_unavailable=max_unavailable,
        waves=preview.count("(until restarted"),
        seconds=round(seconds, 1),
        estimate=60 * int(estimate[1] or 0) + float(estimate[2]),
        writes=len(writer.acknowledged),
        failed_calls=len(writer.failed),
        lost_writes=len(writer.misread) + len(fleet.lost_writes(writer.acknowledged, fleet.hosts[0])),
        load=common.load(),
    )
    print(preview, result.err, *writer.failed, row, sep="\n", file=sys.stderr, flush=True)
    return row


def measure(options: argparse.Namespace) -> Iterator[Row]:
    """Each fleet gets new hosts."""
    lab = Lab.of_this_run("bench-waves")
    try:
        for hosts in options.hosts:
            with tempfile.TemporaryDirectory(prefix="bench-") as directory:
                fleet = SlowFleet(Path(directory), lab.fresh(hosts), options.sync, options.instances)
                fleet.deploy_and_fill()
                yield restart(fleet, WAVES)
                if options.peer:
                    yield restart(fleet, DEFAULT)
    finally:
        lab.down()


def report(rows: Sequence[Row], options: argparse.Namespace) -> str:
    """The results as Markdown."""
    peers = {row.hosts: row for row in rows if row.max_unavailable == DEFAULT}
    lines = []
    for row in rows:
        ratio = row.seconds / peers.get(row.hosts, rows[0]).seconds
        fleet = [str(row.hosts), str(row.servers), row.max_unavailable, str(row.waves)]
        times = [f"{row.seconds:.0f}", f"{ratio:.2f}", f"{row.estimate:.0f}"]
        lines.append([*fleet, *times, f"{row.writes:,}", str(row.failed_calls), str(row.lost_writes)])
    heads = ["hosts", "servers", "`max_unavailable`", "waves", "seconds"]
    heads += ["/ one host at a time" if options.peer else f"/ {rows[0].hosts} hosts", "estimate of the plan, s"]
    heads += ["writes", "failed calls", "lost writes"]
    loads = common.Spread.of(row.load for row in rows).text()
    first = f"Not default settings: `rdb-key-save-delay` makes each full sync take at least {options.sync:g} s."
    return f"{first} One round; {common.machine()['cpu']}, load {loads}.\n\n{common.table(heads, lines)}"


def main() -> int:
    """Measure, print the table, and save it if asked."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--hosts", type=int, nargs="+", default=[6, 24], help="the fleets (default 6 24)")
    parser.add_argument("--instances", type=int, default=1, help="servers on each host (default 1)")
    parser.add_argument("--sync", type=float, default=5, help="seconds of each full sync (default 5)")
    parser.add_argument("--peer", action="store_true", help="also restart one host at a time")
    parser.add_argument("--keep", action="store_true", help="write benchmarks/results and benchmarks/README.md")
    options = parser.parse_args()
    if any(hosts < 3 or hosts % 3 or hosts * options.instances % 2 for hosts in options.hosts):
        parser.error("each fleet needs a multiple of three hosts, and an even number of servers")
    if reason := Lab.available():
        print(reason, file=sys.stderr)
        return 1
    rows = [*measure(options)]
    text = report(rows, options)
    print(text)
    if options.keep:
        name = "waves-peer" if options.peer else "waves"
        common.save(name, {"sync": options.sync, "runs": [asdict(row) for row in rows]})
        common.write_section(name, text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
