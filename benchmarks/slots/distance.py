"""Measures what 80 ms between the control machine and the servers cost: a move by key, and a run without changes.

    python -m benchmarks.slots.distance [--keys 1000000] [--engine redis-7.0] [--parts move cli unchanged] [--keep]

The move is that of `benchmarks.slots.moving`. The cli's rebalance would take hours over this link, so it is stopped early.
To lead it through the link, the benchmark needs a C compiler.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

from benchmarks.common import BenchmarkError, Spread, load, save, table, write_section
from benchmarks.slots import moving
from tests.kit.conditions.distance import far_away
from tests.kit.conditions.table import USUAL
from tests.kit.conditions.under_condition import under
from tests.kit.engines.releases import NAMES, release
from tests.kit.loopback import clusters
from tests.kit.waiting import wait_for

PARTS = ("move", "cli", "unchanged")
CLI_SECONDS = 20
ROUNDS = 3


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--keys", type=int, default=1_000_000, help="keys that move; the cluster has four times as many"
    )
    parser.add_argument("--engine", choices=NAMES, default="redis-7.0")
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    binary = release(*options.engine.split("-"))
    results: dict[str, Any] = {"servers": moving.title(binary), "keys": options.keys, "load": load()}
    with far_away() as far:
        if "move" in options.parts:
            plain = argparse.Namespace(big=0)
            results["move"] = [moving.measure("by key", binary, 4 * options.keys, plain, link) for link in ({}, far)]
            print(results["move"], flush=True)
        if "unchanged" in options.parts:
            results["unchanged"] = unchanged_seconds(far)
            print(results["unchanged"], flush=True)
        if "cli" in options.parts:
            results["cli"] = cli_rate(binary, 4 * options.keys, far)
    text = report(results)
    print(text)
    if options.keep:
        save("distance", results)
        write_section("distance", text)


def cli_rate(binary: Path, keys: int, far: dict[str, str]) -> float:
    """Keys that the cli's rebalance moves in a second."""
    with moving.filled_cluster(binary, keys, 0) as (made, directory):
        library = directory / "far_connect.so"
        source = Path(__file__).with_name("far_connect.c")
        subprocess.run(["cc", "-std=gnu23", "-shared", "-fPIC", "-o", library, source], check=True)
        name = f"{moving.product(binary)}-cli"
        cli = shutil.which(name, path=binary.parent) or name
        target = clusters.client(made.servers[6].port)
        words = [cli, "--cluster", "rebalance", f"127.0.0.1:{made.servers[0].port}", "--cluster-use-empty-masters"]
        variables = {**os.environ, **far, "LD_PRELOAD": str(library)}
        with subprocess.Popen(words, env=variables, stdout=subprocess.DEVNULL) as process:
            try:
                wait_for(target.dbsize, "the first keys have moved")
                before = target.dbsize()
                time.sleep(CLI_SECONDS)
                if process.poll() is not None:
                    raise BenchmarkError(f"the cli has ended early, with {process.returncode}")
                return (target.dbsize() - before) / CLI_SECONDS
            finally:
                process.kill()


def unchanged_seconds(far: dict[str, str]) -> list[Spread]:
    """The time of a deploy without changes: nearby, and far away."""
    seconds: tuple[list[float], list[float]] = ([], [])
    with tempfile.TemporaryDirectory() as directory, under(USUAL, Path(directory)) as made:
        for _ in range(ROUNDS):
            for times, link in zip(seconds, ({}, far), strict=True):
                made.variables, began = link, time.monotonic()
                if not made.must("deploy", ".").changed_nothing:
                    raise BenchmarkError("the deploy has changed something")
                times.append(time.monotonic() - began)
    return [Spread.of(times) for times in seconds]


def report(results: dict[str, Any]) -> str:
    rows = []
    if "move" in results:
        near, far = results["move"]
        figures = {"seconds": f"move of {results['keys']:,} keys, s", "estimate": "the plan's estimate, s"}
        figures |= {"p99_ms": "a client's p99, ms", "max_ms": "its longest call, ms"}
        for name, title in figures.items():
            rows.append([title, f"{near[name]:.1f}", f"{far[name]:.1f}", f"{far[name] / near[name]:.1f}"])
        rows.append(["keys a second", *(f"{results['keys'] / run['seconds']:,.0f}" for run in (near, far)), ""])
    if "cli" in results:
        rows.append([f"keys a second by the cli's rebalance, over {CLI_SECONDS} s", "", f"{results['cli']:,.0f}", ""])
    if "unchanged" in results:
        near, far = results["unchanged"]
        title = f"deploy without changes, s; {ROUNDS} rounds"
        rows.append([title, near.text(), far.text(), f"{far.median / near.median:.1f}"])
    head = f"**{results['servers']}.** One round of each move. Load at the start: {results['load']}."
    return f"{head}\n\n{table(['what', 'nearby', 'at 80 ms', 'ratio'], rows)}"


if __name__ == "__main__":
    main()
