"""Measures what deploy, verify and status cost on many hosts: time, and CPU and peak memory of the control machine.

    python -m benchmarks.deploy.many_hosts --peer ../release      # as root, in the repository, with its virtual environment

It uses a test lab, with one server of the bundled engine on each host. Each checkout gets hosts as if
newly installed. With ``--same-hosts``, there is one first deploy, and the checkouts take turns on its cluster.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks.common import BenchmarkError, Ran, Spread, load, save, table, write_section
from benchmarks.deploy.deployers import Bundled, prepared
from tests.kit.lab import Lab

OURS, FLOOR = "this checkout", "pyinfra exec -- true"
FIRST, NO_OP, VERIFY, STATUS = "first run", "nothing to change", "verify", "status"


@dataclass(frozen=True)
class Row:
    """One measured run, with times in seconds and memory in MB."""

    case: str
    tool: str
    wall: float
    cpu: float
    memory: float
    load: float


def main() -> int:
    """Measure, print the results, and save them if asked."""
    options = _options()
    if reason := Lab.available():
        print(reason, file=sys.stderr)
        return 1
    lab = Lab.of_this_run("bench")
    rows: list[Row] = []
    with tempfile.TemporaryDirectory(prefix="bench-") as name:
        try:
            peer = prepared(options.peer) if options.peer else None
            ours = Bundled(Path(name) / "ours", lab.fresh(options.hosts))
            tools = {OURS: ours}
            if peer and options.same_hosts:
                tools[peer] = Bundled(Path(name) / "peer", ours.hosts, options.peer)
            rows.append(_deploy(FIRST, OURS, ours))
            for _ in range(options.repeats):
                rows += [*_round(tools), _row(NO_OP, FLOOR, ours.floor())]
            lines = _printed_lines(ours)
            if peer and not options.same_hosts:
                theirs = Bundled(Path(name) / "peer", lab.fresh(options.hosts), options.peer)
                rows.append(_deploy(FIRST, peer, theirs))
                for _ in range(options.repeats):
                    rows += _round({peer: theirs})
        except BenchmarkError as error:
            print(f"ERROR {error}", file=sys.stderr)
            return 1
        finally:
            lab.down()
    text = report(rows, options.hosts, lines)
    print(text)
    if options.keep:
        save("many_hosts", {"hosts": options.hosts, "lines": lines, "runs": [vars(row) for row in rows]})
        write_section("many_hosts", text)
    return 0


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("--hosts", type=int, default=60, help="an even number, at least 6 (default 60)")
    parser.add_argument("--repeats", type=int, default=3, help="runs that change nothing (default 3)")
    parser.add_argument(
        "--peer", type=lambda text: Path(text).resolve(), help="another checkout; without a .venv, it uses ours"
    )
    parser.add_argument("--same-hosts", action="store_true", help="the peer uses our cluster, and must not change it")
    parser.add_argument("--keep", action="store_true", help="write benchmarks/results and benchmarks/README.md")
    options = parser.parse_args()
    if options.hosts < 6 or options.hosts % 2 or options.repeats < 1:
        parser.error("--hosts must be even and at least 6, and --repeats at least 1")
    if options.peer and not (options.peer / "src" / "shardwright").is_dir():
        parser.error(f"{options.peer} is no checkout of shardwright")
    return options


def _deploy(case: str, name: str, tool: Bundled) -> Row:
    ended = tool.deploy()
    tool.check(ended, changed=case == FIRST)
    return _row(case, name, ended)


def _round(tools: Mapping[str, Bundled]) -> Iterator[Row]:
    """Each command that changes nothing, by each of the checkouts."""
    for name, tool in tools.items():
        yield _deploy(NO_OP, name, tool)
    for name, tool in tools.items():
        yield _row(VERIFY, name, tool.verify())
    for name, tool in tools.items():
        yield _row(STATUS, name, tool.status())


def _printed_lines(tool: Bundled) -> int:
    """How many lines ``shardwright deploy`` prints if nothing changes."""
    ended = tool.own_command()
    tool.check(ended, changed=False)
    print(ended.text, file=sys.stderr, flush=True)
    return len(ended.text.splitlines())


def _row(case: str, tool: str, ended: Ran) -> Row:
    row = Row(case, tool, round(ended.wall, 3), round(ended.cpu, 3), round(ended.memory, 1), load())
    print(row, file=sys.stderr, flush=True)
    return row


def report(rows: Sequence[Row], hosts: int, printed_lines: int) -> str:
    """The results as Markdown."""

    def spread(field: str, case: str, tool: str) -> Spread:
        return Spread.of(getattr(row, field) for row in rows if (row.case, row.tool) == (case, tool))

    lines = []
    for case in (FIRST, NO_OP, VERIFY, STATUS):
        for tool in dict.fromkeys(row.tool for row in rows if row.case == case):
            wall, cpu, memory = (spread(field, case, tool) for field in ("wall", "cpu", "memory"))
            ratios = [spread(field, case, OURS).median / spread(field, case, tool).median for field in ("cpu", "wall")]
            compared = ["" if tool == OURS else f"{ratio:.2f}" for ratio in ratios]
            lines.append([case, tool, wall.text(), cpu.text(), f"{memory.most:.0f}", *compared])
    heads = ["run", "tool", "wall, s", "CPU here, s", "peak memory, MB", "our CPU / this", "our wall / this"]
    loads = Spread.of(row.load for row in rows)
    return (
        f"{hosts} hosts. Load average (one minute) at the end of the runs: {loads.text()}.\n\n{table(heads, lines)}\n\n"
        f"With nothing to change, `shardwright deploy` prints {printed_lines} lines."
    )


if __name__ == "__main__":
    sys.exit(main())
