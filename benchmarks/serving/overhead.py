"""Measures what a deployment costs while nobody deploys, beside bare servers with the same durability.

    sudo .venv/bin/python -m benchmarks.serving.overhead speed [--rounds 12] [--keep]
    sudo .venv/bin/python -m benchmarks.serving.overhead resources [--megabytes 400] [--seconds 150] [--keep]

`speed` needs a quiet machine: the sides take turns at full load. `resources` measures both sides at the same time.
"""

from __future__ import annotations

import argparse
import csv
import os
import statistics
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from itertools import product

from benchmarks.common import BenchmarkError, Spread, load, run, save, table, write_section
from benchmarks.serving.beside_bare import TAG, Server, in_pods, on_hosts
from benchmarks.serving.usage import memory_bytes, written_bytes
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

PLATFORMS = {"hosts": on_hosts, "pods": in_pods}
MODES = ("standalone", "cluster")
KEY = f"{TAG}__rand_int__"
COMMANDS = {"GET": ("GET", KEY), "SET": ("SET", KEY, "__data__")}
KEYS, VALUE_BYTES, WRITES_A_SECOND = 100_000, 100, 300

Figures = dict[str, tuple[list[float], list[float]]]
"""The values of each round, by name: ours, and those of the bare server."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=["speed", "resources"])
    parser.add_argument("--platforms", nargs="+", choices=[*PLATFORMS], default=[*PLATFORMS])
    parser.add_argument("--modes", nargs="+", choices=MODES, default=MODES)
    parser.add_argument("--rounds", type=int, default=12, help="speed: turns of 1 s for each side and command")
    parser.add_argument("--megabytes", type=int, default=400, help="resources: the data of each side")
    parser.add_argument("--seconds", type=int, default=150, help="resources: of writes, after a fifth of that idle")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    for platform, mode in product(options.platforms, options.modes):
        with ExitStack() as stack:
            servers = PLATFORMS[platform](stack, mode)
            began = load()
            if options.part == "speed":
                size = f"{options.rounds} rounds"
                figures = speed(servers, options.rounds)
            else:
                size = f"{options.megabytes} MB, {options.seconds} s of writes"
                figures = resources(servers, options.megabytes, options.seconds)
        rows = [[name, cell(ours), cell(bare), ratio(ours, bare)] for name, (ours, bare) in figures.items()]
        text = table([f"{platform}, {mode}; {size}; load {began}", "shardwright", "bare", "ratio"], rows)
        print(text, end="\n\n", flush=True)
        if options.keep:
            name = f"serving-{options.part}-{platform}-{mode}"
            save(name, {"load": began, "size": size, "ours_and_bare": figures})
            write_section(name, text)


def cell(values: list[float]) -> str:
    return Spread.of(values).text(0 if max(values) > 100 else 2)


def ratio(ours: list[float], bare: list[float]) -> str:
    """The mean of the rounds' ratios, with two standard errors. A median would hide the few rounds with a probe."""
    if not all(bare):
        return ""
    ratios = [one / other for one, other in zip(ours, bare, strict=True)]
    if len(ratios) == 1:
        return f"{ratios[0]:.2f}"
    return f"{statistics.geometric_mean(ratios):.3f} ± {2 * statistics.stdev(ratios) / len(ratios) ** 0.5:.3f}"


def speed(servers: Sequence[Server], rounds: int) -> Figures:
    """Throughput, p99 and CPU at full load. The side that begins changes with each round."""
    figures: Figures = defaultdict(lambda: ([], []))
    for server in servers:
        fill(server, KEYS, VALUE_BYTES)
        os.sched_setaffinity(server.pid, {max(os.sched_getaffinity(0))})  # the client gets the first core
    for (name, command), number in product(COMMANDS.items(), range(rounds)):
        for side in (1, 0) if number % 2 else (0, 1):
            server = servers[side]
            server.client.config_resetstat()
            cpu_before = server.cpu(server.pid)
            result = send(server, "--duration", 1, "-r", KEYS, "-d", VALUE_BYTES, *command)
            await_children(server)  # a rewrite must not reach into the other side's turn
            cpu_seconds = server.cpu(server.pid) - cpu_before
            requests = server.client.info("commandstats")[f"cmdstat_{name.lower()}"]["calls"]
            figures[f"{name}: requests/s"][side].append(float(result["rps"]))
            figures[f"{name}: p99, ms"][side].append(float(result["p99_latency_ms"]))
            figures[f"{name}: CPU for each, µs"][side].append(1e6 * cpu_seconds / requests)
    return figures


def resources(servers: Sequence[Server], megabytes: int, seconds: int) -> Figures:
    """What empty idle servers use, and then full ones under steady writes."""
    time.sleep(5)  # the guard of a new server ends its work
    figures = usage(servers, "idle", seconds / 5, 0)
    for server in servers:
        fill(server, megabytes * 1000, 1000)
    figures |= usage(servers, "writes", seconds, WRITES_A_SECOND)
    # The hourly snapshot falls outside so short a time, but it belongs to our cost.
    ours = servers[0]
    bytes_before = written_bytes(ours.pid)
    ours.client.bgsave()
    await_children(ours)
    snapshot = (written_bytes(ours.pid) - bytes_before) / 1e6
    our_hour, bare_hour = (values[0] * 3600 / seconds for values in figures["writes: written, MB"])
    figures["scaled to an hour, plus our snapshot: written, MB"] = ([our_hour + snapshot], [bare_hour])
    return figures


def usage(servers: Sequence[Server], name: str, seconds: float, writes_a_second: int) -> Figures:
    """Send the same writes to both sides, and measure them meanwhile."""
    before = [(server.cpu(server.pid), written_bytes(server.pid)) for server in servers]
    start = time.monotonic()
    for number in range(int(seconds * writes_a_second)):
        time.sleep(max(0, start + number / writes_a_second - time.monotonic()))
        for server in reversed(servers) if number % 2 else servers:
            server.client.set(f"{TAG}small-{number % 1000}", os.urandom(VALUE_BYTES))
    time.sleep(max(0, start + seconds - time.monotonic()))
    elapsed = time.monotonic() - start
    figures: Figures = defaultdict(lambda: ([], []))
    for side, server in enumerate(servers):
        await_children(server)
        cpu_before, bytes_before = before[side]
        figures[f"{name}: CPU, millicores"][side].append(1000 * (server.cpu(server.pid) - cpu_before) / elapsed)
        figures[f"{name}: written, MB"][side].append((written_bytes(server.pid) - bytes_before) / 1e6)
        figures[f"{name}: memory, MB"][side].append(memory_bytes(server.pid) / 1e6)
    return figures


def fill(server: Server, keys: int, value_bytes: int) -> None:
    """Write keys, and then rewrite the append-only file, so that both sides are equally far from their next rewrite."""
    send(server, "-n", keys, "-r", keys, "--sequential", "-c", 1, "-P", 100, "-d", value_bytes, *COMMANDS["SET"])
    if server.client.dbsize() != keys:
        raise BenchmarkError(f"{server.client.dbsize()} keys have arrived, wanted {keys}")
    wait_for(lambda: server.replies("BGREWRITEAOF"), "a rewrite starts", limit=300)
    await_children(server)


def send(server: Server, *arguments: object) -> dict[str, str]:
    """Run valkey-benchmark. Returns its figures by name."""
    program = ["taskset", "-c", min(os.sched_getaffinity(0)), bundled_binary().with_name("valkey-benchmark")]
    result = run([*program, "-h", server.address, "-p", server.port, "-a", CANARY, "--csv", *arguments])
    rows = list(csv.DictReader(result.text.splitlines()))
    if result.code or len(rows) != 1:
        raise BenchmarkError(f"valkey-benchmark: {result.text[-500:]}")
    return rows[0]


def await_children(server: Server) -> None:
    def have_ended() -> bool:
        info = server.client.info("persistence")
        return not (info["rdb_bgsave_in_progress"] or info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"])

    wait_for(have_ended, "the end of snapshots and rewrites", limit=300)


if __name__ == "__main__":
    main()
