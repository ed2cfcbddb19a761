"""Measures backup and restore against valkey-cli, and the latency of a client during a backup.

    python -m benchmarks.data.backup [--keys 100000] [--rounds 2] [--keep]

Three shards with one replica each run on loopback. Each time is that of whole commands, with their start.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from benchmarks.common import BenchmarkError, Ran, Spread, load, run, save, table, write_section
from redis.crc import key_slot
from tests.kit.loopback.clusters import Lab, client, lab
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY, Environment
from tests.kit.waiting import wait_for

SPEC = """\
name: bench
engine: {engine}
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}]
"""
DEPLOYED = """\
ssh: {sudo: false}
service_manager: direct
user: ""
bus_offset: 10
paths: {base: ./base}
security: {password: {env: SHARDWRIGHT_PASSWORD}}
"""
EMPTY = "`shardwright deploy`, without data"
SHARDWRIGHT = Path(sys.executable).with_name("shardwright")
Figures = dict[str, list[float]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun = load()
    seconds, p99 = measured(options.keys, options.rounds)
    rows = [
        [
            name,
            Spread.of(times).text(2),
            f"{options.keys / Spread.of(times).median:,.0f}" if name != EMPTY else "",
            Spread.of(p99[name]).text(2) if name in p99 else "",
        ]
        for name, times in seconds.items()
    ]
    text = (
        f"Rounds: {options.rounds}; {options.keys:,} keys of 100 random bytes; load {begun} at the start. "
        f"Without a backup, the client's p99 is {Spread.of(p99['idle']).text(2)} ms.\n\n"
        f"{table(['command', 'seconds', 'keys/s', 'client p99, ms'], rows)}"
    )
    print(text)
    if options.keep:
        save("backup", {"load": begun, "keys": options.keys, "seconds": seconds, "p99_ms": p99})
        write_section("backup", text)


def measured(keys: int, rounds: int) -> tuple[Figures, Figures]:
    """For each command: its seconds, and the client's p99 in milliseconds."""
    seconds: Figures = defaultdict(list)
    p99: Figures = defaultdict(list)
    cli = bundled_binary().with_name("valkey-cli")
    with (
        tempfile.TemporaryDirectory() as name,
        lab(Path(name)) as made,
        block(1) as single,
        Servers(Path(name), single[:1], settings={"cluster-enabled": "no"}),
    ):
        Path(name, "cluster.yml").write_text(SPEC.format(engine="valkey", ports=made.ports), "utf-8")
        timed(SHARDWRIGHT, "apply", name, "--reports", f"{name}/reports")
        for first in range(0, keys, 5_000):
            client(single[0]).mset({f"k{n}": os.urandom(100) for n in range(first, min(keys, first + 5_000))})
        places = (f"127.0.0.1:{made.ports[0]}", "--cluster-from", f"127.0.0.1:{single[0]}", "--cluster-copy")
        for _ in range(rounds):
            with refilled(made, keys):
                imported = timed(cli, "--cluster", "import", *places)
            with writing(made, p99["idle"]):
                time.sleep(2)
            with writing(made, p99["`shardwright backup`"]):
                seconds["`shardwright backup`"].append(timed(SHARDWRIGHT, "backup", name, "--to", f"{name}/sets"))
            with writing(made, p99["`valkey-cli --rdb`"]):
                seconds["`valkey-cli --rdb`"].append(downloaded(made, Path(name)).wall)
            with refilled(made, keys):
                words = ("restore", name, "--from", f"{name}/sets", "--into=running", "--allow=serves-partial-data")
                seconds["`shardwright restore`, copying keys"].append(timed(SHARDWRIGHT, *words))
            newest = str(max(Path(name, "sets").iterdir()))
            seconds["`shardwright restore`, seed boot"].append(deployed(keys, "restore", ".", "--from", newest))
            seconds[EMPTY].append(deployed(0, "deploy", "."))
            seconds["`valkey-cli --cluster import`"].append(imported)
    return seconds, p99


def deployed(keys: int, *words: str) -> float:
    """The seconds of a command that makes a new cluster on this machine. It must get `keys`, and none by copying."""
    with tempfile.TemporaryDirectory() as name, block(20) as free:
        ports = list(free[:6])
        site = Environment(Path(name), SPEC.format(engine="bundled", ports=ports) + DEPLOYED)
        try:
            ran = run((SHARDWRIGHT, *words), env=site.environ(), cwd=site.directory, limit=3600)
            if ran.code or "keys are copied" in ran.text:
                raise BenchmarkError(f"{words[0]}: {ran.text[-800:]}")
            wait_for(lambda: sum(client(port, CANARY).dbsize() for port in ports) == 2 * keys, "it has all keys")
        finally:
            site.shardwright("remove", ".", "--data", "delete_data=bench")
    return ran.wall


def downloaded(made: Lab, directory: Path) -> Ran:
    """Run `valkey-cli --rdb` for all replicas at once, with the engine's default delay. Their files are deleted."""
    cli, primaries = bundled_binary().with_name("valkey-cli"), made.primary_ports()
    files = {port: directory / f"{port}.rdb" for port in made.ports if port not in primaries}
    delays = {value for port in files for value in client(port).config_get("repl-diskless-sync-delay").values()}
    if delays != {"5"}:
        raise BenchmarkError(f"repl-diskless-sync-delay is {delays}, wanted its default of 5")
    with ThreadPoolExecutor(len(files)) as pool:
        runs = list(pool.map(lambda port: run((cli, "-p", str(port), "--rdb", files[port]), limit=3600), files))
    if failed := [ran for ran in runs if ran.code]:
        raise BenchmarkError(f"valkey-cli --rdb: {failed[0].text[-800:]}")
    for file in files.values():
        file.unlink()
    return Ran(0, max(ran.wall for ran in runs), sum(ran.cpu for ran in runs), "", max(ran.memory for ran in runs))


def timed(*words: str | Path) -> float:
    """The seconds of a command that must succeed."""
    ran = run(words)
    if ran.code:
        raise BenchmarkError(f"{words[:2]}: {ran.text[-800:]}")
    return ran.wall


@contextmanager
def refilled(made: Lab, keys: int) -> Iterator[None]:
    """Empty the cluster. After the block, primaries and replicas must have all keys."""
    for port in made.primary_ports():
        client(port).flushall()
    yield
    wait_for(lambda: sum(client(port).dbsize() for port in made.ports) == 2 * keys, "all keys have arrived")
    await_files(made)


def await_files(made: Lab) -> None:
    """Wait until no server writes a file. The rewrites that a fill sets off would count for the next command."""

    def is_quiet(port: int) -> bool:
        info = client(port).info("persistence")
        return not (info["rdb_bgsave_in_progress"] or info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"])

    wait_for(lambda: all(map(is_quiet, made.ports)), "no server saves", 600)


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


if __name__ == "__main__":
    main()
