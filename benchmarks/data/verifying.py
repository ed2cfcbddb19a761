"""Measures verify, and verify --deep against a script that scans and compares.

    python -m benchmarks.data.verifying [--keys 1000000] [--rounds 3] [--peer CHECKOUT] [--keep]

Three shards with one replica each run on loopback, with default settings. Each time is that of a whole command, with its
start. The run needs about 500 bytes of memory for each key, and 700 bytes in TMPDIR.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import redis
from benchmarks.common import BenchmarkError, Ran, Spread, load, run, save, table, write_section
from benchmarks.data.checkouts import LIMIT, SPEC, Checkout, checkouts
from benchmarks.keys import await_files, fill_mixed
from redis.crc import key_slot
from tests.kit.loopback.clusters import Lab, client, lab
from tests.kit.waiting import wait_for

PLAIN, DEEP = "`shardwright verify`", "`shardwright verify --deep`"
SCRIPT = "a script with redis-py: SCAN, then DUMP and PEXPIRETIME in pipelines"
COLUMNS = {"seconds": 2, "CPU s here": 2, "CPU s of the servers": 1, "peak MB": 0, "client p99, ms": 1}
"""The digits of each figure."""
Results = dict[str, dict[str, list[float]]]
"""By command and column, the figure of each run."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--peer", type=Path, help="another checkout, with its own .venv; its rows are not kept")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    parser.add_argument("--compare", type=int, nargs="+", metavar="PORT", help="be the script, for these replicas")
    options = parser.parse_args()
    if options.compare:
        for port in options.compare:
            scan_and_compare(port)
        return
    begun = load()
    results, idle = measured(options.keys, options.rounds, options.peer)
    head = (
        f"Rounds: {options.rounds}, with {options.keys:,} keys. Load at the start: {begun}. "
        f"Without a comparison, the client's p99 is {Spread.of(idle).text(1)} ms."
    )
    print(f"{head}\n\n{table_of(results)}")
    if options.keep:
        kept = {name: results[name] for name in (PLAIN, DEEP, SCRIPT)}
        save("verifying", {"load": begun, "keys": options.keys, "idle_p99_ms": idle, "figures": kept})
        write_section("verifying", f"{head}\n\n{table_of(kept)}")


def table_of(results: Results) -> str:
    rows = (
        [name, *(Spread.of(figures[column]).text(digits) for column, digits in COLUMNS.items())]
        for name, figures in results.items()
    )
    return table(["command", *COLUMNS], rows)


def measured(keys: int, rounds: int, peer: Path | None) -> tuple[Results, list[float]]:
    """The figures of each command, and the client's p99 without any."""
    results: Results = defaultdict(lambda: defaultdict(list))
    idle: list[float] = []
    with tempfile.TemporaryDirectory() as name, lab(Path(name)) as made:
        Path(name, "cluster.yml").write_text(SPEC.format(ports=made.ports), "utf-8")
        Checkout(Path(name)).run("apply")
        commands: dict[str, Callable[[], Ran]] = {}
        for checkout in checkouts(Path(name), peer):
            checkout.run("verify")  # compiles its modules
            commands[PLAIN + checkout.label] = partial(checkout.run, "verify")
            commands[DEEP + checkout.label] = partial(compare_deep, checkout)
        commands[SCRIPT] = partial(run_script, made)
        fill(made, keys)
        for _ in range(rounds):
            with writing(made, idle):
                time.sleep(2)
            for command, start in commands.items():
                figures, before = results[command], cpu_of(made)
                with writing(made, figures["client p99, ms"]):
                    ran = start()
                figures["seconds"].append(ran.wall)
                figures["CPU s here"].append(ran.cpu)
                figures["CPU s of the servers"].append(cpu_of(made) - before)
                figures["peak MB"].append(ran.memory)
    return results, idle


def fill(made: Lab, keys: int) -> None:
    """Write the keys, and wait until the servers have written them to their files."""
    fill_mixed([client(port) for port in made.primary_ports()], keys)
    wait_for(lambda: sum(client(port).dbsize() for port in made.ports) == 2 * keys, "all keys have arrived", 600)
    await_files([client(port) for port in made.ports])


@contextmanager
def writing(made: Lab, p99: list[float]) -> Iterator[None]:
    """Overwrite one key each millisecond. Add the 99th percentile of the latency to `p99`, in milliseconds."""
    slot = key_slot(b"k0")
    one = client(next(port for port, slots in made.primary_ports().items() if slot in slots))
    over, took = threading.Event(), list[float]()

    def write() -> None:
        while not over.wait(0.001):
            began = time.perf_counter()
            one.set("k0", "x" * 100)
            took.append(time.perf_counter() - began)

    one.ping()
    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
    p99.append(1000 * sorted(took)[len(took) * 99 // 100])


def cpu_of(made: Lab) -> float:
    infos = [client(port).info("cpu") for port in made.ports]
    return sum(info["used_cpu_sys"] + info["used_cpu_user"] for info in infos)


def compare_deep(checkout: Checkout) -> Ran:
    ran = checkout.run("verify", "--deep", "--json")
    if ran.text.count('"replica-equal"') != 3:
        raise BenchmarkError(f"not all replicas were compared: {ran.text[-2000:]}")
    return ran


def run_script(made: Lab) -> Ran:
    replicas = [str(port) for port in made.ports if port not in made.primary_ports()]
    ran = run((sys.executable, "-m", "benchmarks.data.verifying", "--compare", *replicas), limit=LIMIT)
    if ran.code:
        raise BenchmarkError(f"the script: {ran.text[-800:]}")
    return ran


def scan_and_compare(port: int) -> None:
    """Compare a replica with its primary as a short script would. DUMP is good enough for these keys."""
    replica = redis.Redis(port=port)
    primary = redis.Redis(port=replica.info("replication")["master_port"])
    cursor = None
    while cursor != 0:
        cursor, keys = primary.scan(cursor or 0, count=1000)
        keys = [key for key in keys if key != b"k0"]  # the client writes it
        replies = []
        for server in (primary, replica):
            reads = server.pipeline(transaction=False).execute_command("READONLY")
            for key in keys:
                reads.dump(key).pexpiretime(key)
            replies.append(reads.execute())
        if replies[0] != replies[1]:
            raise BenchmarkError(f"the replica on port {port} differs")
    if replica.dbsize() != primary.dbsize():
        raise BenchmarkError(f"the replica on port {port} has other keys")


if __name__ == "__main__":
    main()
