"""Restarts six servers on six lab hosts under writers: with `shardwright restart`, and with a plain loop over ssh.

    sudo python -m benchmarks.restart.rolling [--engine bundled] [--keys 100000] [--rounds 3] [--keep]

The ways take turns on one cluster with default settings. The writers are those of `rebooting.py`.
"""

from __future__ import annotations

import argparse
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

from benchmarks.common import BenchmarkError, Spread, load, save, table, write_section
from benchmarks.restart.planned_stops import UNIT, client, told
from benchmarks.restart.rebooting import TAGS, Writer, cluster_client, fill
from tests.kit.hosts.lab_cluster import ENGINES, Deployed
from tests.kit.lab import Lab, LabHost
from tests.kit.waiting import wait_for

OURS = "`shardwright restart`"
DELAY, USUAL_DELAY = "repl-diskless-sync-delay", 5


@dataclass(frozen=True)
class Measured:
    """One restart of all servers. `gap` is the longest time in seconds between two acknowledged writes to a shard."""

    seconds: float
    writes: int
    failed: int
    lost: int
    gap: float
    errors: list[str]
    load: float


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--engine", choices=[*ENGINES], default="bundled")
    parser.add_argument("--keys", type=int, default=100_000, help="keys of 200 bytes that the cluster has before")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    if reason := Lab.available():
        raise BenchmarkError(reason)
    lab = Lab.of_this_run("bench-restart")
    try:
        with tempfile.TemporaryDirectory() as directory:
            cluster = Deployed(Path(directory), lab.fresh(6), ENGINES[options.engine][0])
            if not (done := cluster.run(timeout=600)).proved:
                raise BenchmarkError(str(done))
            fill(cluster.hosts, options.keys)
            engine = engine_of(cluster.hosts[0])
            found = rounds(cluster, options.rounds)
    finally:
        lab.down()
    text = report(found, engine, options.keys)
    print(text)
    if options.keep:
        runs = {way: [asdict(one) for one in measured] for way, measured in found.items()}
        print(save("rolling", {"engine": engine, "keys": options.keys, "runs": runs}))
        write_section("rolling", text)


def with_shardwright(cluster: Deployed) -> None:
    done = cluster.shardwright("restart", ".", timeout=900)
    if not done.proved:
        raise BenchmarkError(str(done))


def with_a_loop(cluster: Deployed, *, without_delay: bool = False) -> None:
    """What a script or Ansible's `serial: 1` does: restart a unit, and wait until each replica has its link."""
    for host in cluster.hosts:
        if without_delay:
            set_delay(cluster.hosts, 0)
        host.ssh(f"sudo systemctl restart {UNIT}")
        wait_for(partial(has_link, host), f"{host.name} follows its primary")
    if without_delay:
        set_delay(cluster.hosts, USUAL_DELAY)


WAYS: dict[str, Callable[[Deployed], None]] = {
    OURS: with_shardwright,
    "a plain loop": with_a_loop,
    "the loop, without the sync delay": partial(with_a_loop, without_delay=True),
}


def has_link(host: LabHost) -> bool:
    """The unit of a primary hands over before it stops, so each server comes back as a replica."""
    return told(host, "master_link_status") == "up"


def set_delay(hosts: list[LabHost], seconds: int) -> None:
    for host in hosts:
        with client(host) as server:
            server.config_set(DELAY, seconds)


def engine_of(host: LabHost) -> str:
    valkey = told(host, "valkey_version")
    return f"Redis {told(host, 'redis_version')}" if valkey == "None" else f"Valkey {valkey}"


def rounds(cluster: Deployed, count: int) -> dict[str, list[Measured]]:
    found: dict[str, list[Measured]] = {way: [] for way in WAYS}
    for number in range(count):
        for way, measured in found.items():
            measured.append(measure(cluster, way, f"{number}:{way}"))
            print(f"round {number + 1}, {way}: {measured[-1]}", flush=True)
    return found


def measure(cluster: Deployed, way: str, label: str) -> Measured:
    """Restart all servers once. `label` goes into the keys, so that no earlier write can stand in for a lost one."""
    hosts = cluster.hosts
    processes = {host.name: told(host, "run_id") for host in hosts}
    over = threading.Event()
    writers = [Writer(hosts, f"{tag}{label}", over) for tag in TAGS]
    for writer in writers:
        writer.start()
    try:
        began = time.monotonic()
        WAYS[way](cluster)
        seconds = time.monotonic() - began
    finally:
        over.set()
        for writer in writers:
            writer.join()
    for host in hosts:
        if told(host, "run_id") in ("", processes[host.name]):
            raise BenchmarkError(f"{way}: the server of {host.name} has not restarted")
    written = [key for writer in writers for key in writer.acknowledged]
    with cluster_client(hosts) as reader:
        lost = sum(key != value for key, value in zip(written, reader.mget_nonatomic(written), strict=True))
    errors = [error for writer in writers for error in writer.errors]
    gap = max(writer.gap for writer in writers)
    return Measured(round(seconds, 2), len(written), len(errors), lost, round(gap, 3), sorted({*errors})[:5], load())


def report(found: dict[str, list[Measured]], engine: str, keys: int) -> str:
    """A table with one row for each way. Writes are added up over the rounds."""
    rows = []
    for way, runs in found.items():
        ratio = Spread.of(ours.seconds / run.seconds for ours, run in zip(found[OURS], runs, strict=True))
        rows.append(
            [
                way,
                Spread.of(run.seconds for run in runs).text(),
                "" if way == OURS else ratio.text(2),
                f"{sum(run.writes for run in runs):,}",
                f"{sum(run.failed for run in runs):,}",
                f"{sum(run.lost for run in runs):,}",
                Spread.of(run.gap for run in runs).text(2),
            ]
        )
    heads = ["way", "took, s", "our time / this", "writes", "failed", "lost", "longest gap, s"]
    loads = Spread.of(run.load for run in found[OURS])
    about = f"{engine}, {keys:,} keys of 200 bytes; rounds: {loads.runs}; load {loads.text()}."
    return f"**The last row has `{DELAY} 0`.** {about}\n\n{table(heads, rows)}"


if __name__ == "__main__":
    main()
