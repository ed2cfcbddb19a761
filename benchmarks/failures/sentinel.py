"""Measures what a client of Sentinels notices when the primary is moved on purpose, and when it is killed.

    python -m benchmarks.failures.sentinel [--rounds 3] [--server PATH] [--keep]

All setups and rounds run side by side on loopback, with the same engine: most of their time is spent waiting.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from benchmarks.common import Spread, load, save, table, write_section
from tests.kit.engines.releases import version
from tests.kit.loopback.sentinels import PASSWORD, Machine, machine_in
from tests.kit.loopback.servers import bundled_binary
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

OURS = "shardwright"
SETUPS = {
    OURS: "sentinel: {primary_name: cache}",
    "settings of redis-ha 4.39": """
sentinel: {primary_name: cache, down_after: 10, failover_timeout: 180, parallel_syncs: 5}
settings: {min-replicas-to-write: 1, min-replicas-max-lag: 5, repl-diskless-sync-delay: 5}
persistence: {aof: false}""",
    "Debian's defaults": """
sentinel: {primary_name: cache, down_after: 30, failover_timeout: 180}
settings: {min-replicas-to-write: 0, min-replicas-max-lag: 10, repl-diskless-sync-delay: 5}
persistence: {aof: false}""",
}
LIMIT = 450.0
"""Seconds for one event. After a split vote, Sentinels wait for twice the failover timeout."""
HEADS = ("moved: no write, s", "moved: writes lost", "killed: no write, s", "killed: writes lost")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--server", type=Path, help="another engine than the bundled one")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun, binary = load(), options.server or bundled_binary()
    with ProcessPoolExecutor(options.rounds * len(SETUPS)) as pool:
        runs = {name: [pool.submit(measured, name, binary) for _ in range(options.rounds)] for name in SETUPS}
    found = {name: [run.result() for run in these] for name, these in runs.items()}
    rows = [
        [name, *(Spread.of(run[head] for run in these).text(0 if "lost" in head else 2) for head in HEADS)]
        for name, these in found.items()
    ]
    engine = f"{binary.name} {version(binary)}"
    text = f"{options.rounds} rounds with {engine}; load {begun} at the start.\n\n{table(['setup', *HEADS], rows)}"
    print(text)
    if options.keep:
        save("sentinel", {"load": begun, "engine": engine, "runs": found})
        write_section("sentinel", text)


def measured(setup: str, binary: Path) -> dict[str, float]:
    """The values for `HEADS`, of one deployment."""
    with tempfile.TemporaryDirectory() as directory, machine_in(Path(directory), binary) as machine:
        machine.more = SETUPS[setup]
        machine.start()
        machine.deploy()
        by_hand = partial(machine.at(machine.sentinel_ports[-1]).sentinel_failover, "cache")
        moved = noticed(machine, partial(machine.deploy, f"here:{machine.ports[1]}") if setup == OURS else by_hand)
        killed = noticed(machine, partial(machine.kill, machine.primary()))
    return dict(zip(HEADS, (*moved, *killed), strict=True))


def noticed(machine: Machine, event: Callable[[], object]) -> tuple[float, int]:
    """The longest time without an acknowledged write in seconds, and how many acknowledged writes are lost."""
    old = machine.primary()
    machine.at(old).flushall()
    with writing(machine.sentinel_ports, PASSWORD, name="cache") as told:
        time.sleep(2)
        event()
        wait_for(lambda: machine.primary() not in (0, old), limit=LIMIT)
        leading = machine.primary()
        new = machine.at(leading)
        replicas = [machine.at(port) for port in machine.ports if port in machine.running and port != leading]
        wait_for(lambda: all(one.role()[2:4] == [leading, "connected"] for one in replicas), limit=LIMIT)
        keys = new.dbsize()
        wait_for(lambda: new.dbsize() > keys + 100, limit=LIMIT)
    values = zip(new.mget([*told.acknowledged]), told.acknowledged.values(), strict=True)
    return told.gap, sum(found != written for found, written in values)


if __name__ == "__main__":
    main()
