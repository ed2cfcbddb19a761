"""Measures a backup of much data against `valkey-cli --rdb` plus the engine's load of those files, and its memory.

    python -m benchmarks.backup_size [--megabytes 100 1000] [--value-bytes 100] [--expiring 10] [--rounds 2] [--keep]

Three shards without replicas run on loopback. The size is that of all keys and values. The run needs about three times
the largest size in memory, and once in TMPDIR.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack, suppress
from pathlib import Path

import redis
from redis.crc import key_slot
from tests.kit.clusters import Lab, client, lab
from tests.kit.servers import bundled_binary

from .backup import SHARDWRIGHT, SPEC, Figures, timed
from .common import BenchmarkError, Spread, load, run, save, table, write_section

KEY_BYTES = 12
LOAD_SECONDS = 600
WITH_PEAK = """
import atexit
atexit.register(lambda: print(open("/proc/self/status").read()))
from shardwright.frontends.cli import main
main()
"""
"""Prints the peak memory of shardwright alone. The kernel's count for a command includes the throw-away servers."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, nargs="+", default=[100, 1000])
    parser.add_argument("--value-bytes", type=int, default=100)
    parser.add_argument("--expiring", type=int, default=10, help="percent of the keys that have a TTL")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun, results, rows, keys = load(), {}, [], 0
    with tempfile.TemporaryDirectory() as name, lab(Path(name), 3, replicas=0) as made:
        spec = SPEC.format(engine="valkey", ports=made.ports).replace('["3600 1"]', "[]")
        Path(name, "cluster.yml").write_text(f"{spec}replicas: 0\n", "utf-8")
        timed(SHARDWRIGHT, "apply", name, "--reports", f"{name}/reports")
        for megabytes in sorted(options.megabytes):
            filled, keys = keys, megabytes * 10**6 // (KEY_BYTES + options.value_bytes)
            fill(made, range(filled, keys), options.value_bytes, options.expiring)
            results[megabytes] = figures = measured(made, Path(name), keys, options.rounds)
            ours, copy, loading, peak = (Spread.of(figures[what]) for what in ("backup", "rdb", "load", "peak_mb"))
            ratio = f"{ours.median / (copy.median + loading.median):.2f}"
            rows.append([f"{megabytes:,}", f"{keys:,}", ours.text(), copy.text(), loading.text(), ratio, peak.text(0)])
    heads = ["MB", "keys", "`shardwright backup`, s", "`--rdb`, s", "load, s", "backup / both", "our peak memory, MB"]
    text = (
        f"{options.rounds} rounds, values of {options.value_bytes} random bytes, {options.expiring} % with a TTL; "
        f"load {begun} at the start.\n\n{table(heads, rows)}"
    )
    print(text)
    if options.keep:
        save("backup_size", {"load": begun, **vars(options), "figures": results})
        write_section("backup_size", text)


def fill(made: Lab, numbers: range, value_bytes: int, expiring: int) -> None:
    """Write a key for each number."""
    cli = bundled_binary().with_name("valkey-cli")
    with ExitStack() as pipes:
        owners = {}
        for port, slots in made.primary_ports().items():
            words = [cli, "-p", str(port), "--pipe"]
            pipe = pipes.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL))
            owners |= dict.fromkeys(slots, pipe.stdin)
        for number in numbers:
            key = b"%0*d" % (KEY_BYTES, number)
            count, ttl = (5, b"$2\r\nEX\r\n$5\r\n86400\r\n") if number % 100 < expiring else (3, b"")
            parts = (count, KEY_BYTES, key, value_bytes, os.urandom(value_bytes), ttl)
            owners[key_slot(key)].write(b"*%d\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n%b" % parts)
    if (found := sum(client(port).dbsize() for port in made.ports)) != numbers.stop:
        raise BenchmarkError(f"the cluster has {found:,} keys, wanted {numbers.stop:,}")


def measured(made: Lab, directory: Path, keys: int, rounds: int) -> Figures:
    """The seconds of each command, and our peak memory."""
    figures: Figures = defaultdict(list)
    cli = bundled_binary().with_name("valkey-cli")
    for _ in range(rounds):
        ran = run((sys.executable, "-c", WITH_PEAK, "backup", directory, "--to", directory / "sets"), limit=3600)
        if ran.code or f"backed up {keys:,} keys" not in ran.text or "not loaded" in ran.text:
            raise BenchmarkError(f"backup: {ran.text.partition('Name:')[0][-800:]}")
        shutil.rmtree(directory / "sets")
        figures["backup"].append(ran.wall)
        figures["peak_mb"].append(int(re.findall(r"VmHWM:\s+(\d+)", ran.text)[0]) * 1024 / 1e6)
        files = {port: directory / f"{port}.rdb" for port in made.ports}
        figures["rdb"].append(sum(timed(cli, "-p", str(port), "--rdb", file) for port, file in files.items()))
        figures["load"].append(sum(loaded(file, client(port).dbsize()) for port, file in files.items()))
        for file in files.values():
            file.unlink()
    return figures


def loaded(file: Path, keys: int) -> float:
    """The seconds from the start of a server until it serves the keys of a snapshot."""
    path, began = file.with_name("socket"), time.monotonic()
    settings = ("--port", "0", "--unixsocket", path, "--dir", file.parent, "--dbfilename", file.name, "--save", "")
    with subprocess.Popen([bundled_binary(), *settings], stdout=subprocess.DEVNULL) as server:
        try:
            while server.poll() is None and time.monotonic() < began + LOAD_SECONDS:
                with suppress(redis.ConnectionError), redis.Redis(unix_socket_path=str(path), retry=None) as one:
                    if one.dbsize() == keys:
                        return time.monotonic() - began
                time.sleep(0.02)
        finally:
            server.kill()
    raise BenchmarkError(f"the engine did not load {keys:,} keys from {file}")


if __name__ == "__main__":
    main()
