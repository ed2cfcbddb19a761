"""Measures how long a shard rejects writes while its primary restarts, with and without our service script.

    python -m benchmarks.failures.crash [--server PATH] [--megabytes 50 500] [--rounds 3] [--keep]

It uses six servers on loopback with an append-only file. A writer tries both members of the shard every 2 ms. The
primary is killed (``kill -9``), or restarted as an administrator would. It starts again at once, in two ways that take
turns. With the service script, the replica takes over. With the server's program alone, the primary loads its data and
continues. At the end, all keys that WAIT had confirmed must still exist.
"""

from __future__ import annotations

import argparse
import os
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

from benchmarks.common import BenchmarkError, Spread, load, save, table, write_section
from tests.kit.loopback.crash_cluster import EVERYSEC, Cluster, cluster
from tests.kit.loopback.servers import bundled_binary
from tests.kit.traffic.write_gap import gap_of
from tests.kit.waiting import wait_for

OURS, PLAIN = "shardwright's service", "the server alone"
KILL, RESTART = "kill -9", "restart"
VALUE = 10_000
"""Size of a value in bytes."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--server", type=Path, default=bundled_binary(), help="server binary; the bundled Valkey without it"
    )
    parser.add_argument("--megabytes", type=int, nargs="+", default=[50, 500], help="data of the shard")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    began = load()
    found: dict[str, dict[str, list[float]]] = {}
    for size in options.megabytes:
        found |= rounds(size, options.rounds, options.server)
    text = report(found, began)
    print(text)
    if options.keep:
        print(save("crash", {"load": began, "runs": found}))
        write_section("crash", text)


def rounds(megabytes: int, count: int, server: Path) -> dict[str, dict[str, list[float]]]:
    """Seconds without an accepted write, by what ended the server, and how it was started."""
    found = {f"{end}, {megabytes} MB": {OURS: list[float](), PLAIN: list[float]()} for end in (KILL, RESTART)}
    with tempfile.TemporaryDirectory() as directory, cluster(Path(directory) / "host", server, EVERYSEC) as made:
        fill(made, megabytes)
        for _ in range(count):
            for case, gaps in found.items():
                for way in gaps:
                    gaps[way].append(outage(made, way, planned=case.startswith(RESTART)))
                    print(f"{case}, {way}: {gaps[way][-1]:.2f} s, load {load()}", flush=True)
    return found


def fill(made: Cluster, megabytes: int) -> None:
    """Fill the first shard with this much data."""
    client, value = made.client(0), b"x" * VALUE
    for start in range(0, megabytes * 1_000_000 // VALUE, 500):
        client.mset({f"{{a0}}fill:{n}": value for n in range(start, start + 500)})


def outage(made: Cluster, way: str, *, planned: bool) -> float:
    """End the primary of the first shard, start it in one of the two ways, and check that no key is lost."""
    made.settle()
    primary = next(n for n in (0, 3) if made.role(n) == "master")
    made.write(primary, 500)
    made.wait_for_files(primary)

    def ended_and_started() -> None:
        if planned and way == OURS:
            made.control("restart", primary)
        elif planned:
            pid = made.pid(primary)
            os.kill(pid, signal.SIGTERM)
            wait_for(lambda: not Path(f"/proc/{pid}/exe").exists(), "the server has ended")
            start_alone(made, primary)
        else:
            made.kill(primary)
            (made.start if way == OURS else lambda number: start_alone(made, number))(primary)
        wait_for(lambda: is_loaded(made, primary), "the server has loaded its data", limit=120)

    gap = gap_of(made, primary, ended_and_started)
    lost = made.lost()
    if lost:
        raise BenchmarkError(f"{way}: {lost} confirmed keys are gone")
    return gap


def start_alone(made: Cluster, number: int) -> None:
    """Start the server's program with its configuration.

    Waits until the ports are free, because a child of the killed server may still be saving data.
    """
    instance = made.made.instance(number)
    wait_for(lambda: all(is_free(port) for port in instance.ports), "the ports are free")
    words = [made.made.blueprint.engine.server, instance.config, instance.pidfile]
    subprocess.run(["sh", "-c", '"$0" "$1" >/dev/null 2>&1 & echo $! >"$2"', *words], check=True)


def is_free(port: int) -> bool:
    """Whether the port is free for a server."""
    with socket.socket() as one:
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            one.bind(("127.0.0.1", port))
            one.listen()
        except OSError:
            return False
    return True


def is_loaded(made: Cluster, number: int) -> bool:
    """Whether the server has loaded its data."""
    return bool(made.role(number)) and not made.client(number).info("persistence")["loading"]


def report(found: dict[str, dict[str, list[float]]], began: float) -> str:
    """A table with one row for each case."""
    rows = []
    for case, gaps in found.items():
        ratio = Spread.of(plain / ours for ours, plain in zip(gaps[OURS], gaps[PLAIN], strict=True))
        spreads = [Spread.of(gaps[way]).text(2) for way in (OURS, PLAIN)]
        rows.append([case, str(ratio.runs), *spreads, f"{ratio.text()} x"])
    heads = [
        "what ended the primary, data of its shard",
        "times",
        f"{OURS}: no write, s",
        f"{PLAIN}: no write, s",
        "ratio, by pair",
    ]
    return f"Load {began} at the start. No confirmed write was lost.\n\n{table(heads, rows)}"


if __name__ == "__main__":
    main()
