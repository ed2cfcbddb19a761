"""Measures a backup of much data against `valkey-cli --rdb` on all shards at once, with default settings.

    python -m benchmarks.data.backup_size [--keys 1000000 10000000] [--value-bytes 100] [--expiring 10] [--rounds 2]
        [--peer CHECKOUT] [--keep]

Three shards with one replica each run on loopback. Ten million keys need 5 GB of memory, and 1.2 GB in TMPDIR.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from benchmarks.common import BenchmarkError, Ran, Spread, load, run, save, table, write_section
from benchmarks.data.backup import SHARDWRIGHT, SPEC, Figures, await_files, downloaded, timed, writing
from redis.crc import key_slot
from tests.kit.loopback.clusters import Lab, client, lab
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

KEY_BYTES = 12
BACKUP, PEER = "`shardwright backup`", "`shardwright backup` of the peer"
RDB, CHECK = "`valkey-cli --rdb`, all at once", "`valkey-check-rdb`, one file at a time"
MAIN = "from shardwright.frontends.cli import main; main()"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--keys", type=int, nargs="+", default=[1_000_000, 10_000_000])
    parser.add_argument("--value-bytes", type=int, default=100)
    parser.add_argument("--expiring", type=int, default=10, help="percent of the keys that have a TTL")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--peer", type=Path, help="another checkout with its .venv; its rows are only printed")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    begun, results, filled = load(), dict[int, dict[str, Figures]](), 0
    with tempfile.TemporaryDirectory() as name, lab(Path(name)) as made:
        Path(name, "cluster.yml").write_text(SPEC.format(engine="valkey", ports=made.ports), "utf-8")
        timed(SHARDWRIGHT, "apply", name, "--reports", f"{name}/reports")
        for keys in sorted(options.keys):
            fill(made, range(filled, keys), options.value_bytes, options.expiring)
            results[keys], filled = measured(made, Path(name), keys, options.rounds, options.peer), keys
    intro = (
        f"{options.rounds} rounds, values of {options.value_bytes} random bytes, {options.expiring} % with a TTL; "
        f"load {begun} at the start.\n\n"
    )
    print(intro + tabled(results))
    if options.keep:
        for commands in results.values():
            commands.pop(PEER, None)
        data = {"value_bytes": options.value_bytes, "expiring": options.expiring}
        save("backup_size", {"load": begun, **data, "figures": results})
        write_section("backup_size", intro + tabled(results))


def tabled(results: dict[int, dict[str, Figures]]) -> str:
    """A row for each size and command."""
    rows = []
    for keys, commands in results.items():
        plain = Spread.of(commands[RDB]["seconds"]).median
        megabytes = Spread.of(commands[BACKUP]["megabytes"]).median
        for command, figures in commands.items():
            seconds, cpu, peak = (Spread.of(figures[what]) for what in ("seconds", "cpu", "peak_mb"))
            ratio = f"{seconds.median / plain:.2f}" if command in (BACKUP, PEER) else ""
            p99 = Spread.of(figures["p99_ms"]).text() if figures.get("p99_ms") else ""
            rate = f"{megabytes / seconds.median:,.0f}"
            memory = peak.text(0) if ratio else ""  # a small program shows the memory of this process, its parent
            rows.append([f"{keys:,}", command, seconds.text(), ratio, rate, cpu.text(), memory, p99])
    return table(["keys", "command", "seconds", "/ `--rdb`", "MB/s", "CPU s", "peak MB", "client p99, ms"], rows)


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
    wait_for(lambda: keys_of(made) == 2 * numbers.stop, "primaries and replicas have all keys", 600)
    await_files(made)


def keys_of(made: Lab) -> int:
    """The keys of all servers, without the one of `writing`."""
    for port, slots in made.primary_ports().items():
        if key_slot(b"k0") in slots:
            client(port).delete("k0")
    return sum(client(port).dbsize() for port in made.ports)


def measured(made: Lab, directory: Path, keys: int, rounds: int, peer: Path | None) -> dict[str, Figures]:
    """The figures of each command."""
    figures: dict[str, Figures] = defaultdict(lambda: defaultdict(list))
    pythons = {BACKUP: Path(sys.executable), **({PEER: peer / ".venv/bin/python"} if peer else {})}
    sets, check = directory / "sets", bundled_binary().with_name("valkey-check-rdb")

    def note(command: str, ran: Ran) -> None:
        for what, value in (("seconds", ran.wall), ("cpu", ran.cpu), ("peak_mb", ran.memory)):
            figures[command][what].append(value)

    for _ in range(rounds):
        with writing(made, figures[RDB]["p99_ms"]):
            note(RDB, downloaded(made, directory))
        for command, python in pythons.items():
            with writing(made, figures[command]["p99_ms"]):
                ran = run((python, "-c", MAIN, "backup", directory, "--to", sets), limit=3600)
            if ran.code or f"backed up {keys + 1:,} keys" not in ran.text or "FAILED" in ran.text:
                raise BenchmarkError(f"{command}: {ran.text[-800:]}")
            note(command, ran)
            if command == BACKUP:
                files = sorted(sets.glob("*/*.rdb"))
                figures[command]["megabytes"].append(sum(file.stat().st_size for file in files) / 1e6)
                ran = run(("sh", "-ec", 'for file; do "$0" "$file"; done', check, *files), limit=3600)
                if ran.code:
                    raise BenchmarkError(f"{CHECK}: {ran.text[-800:]}")
                note(CHECK, ran)
            shutil.rmtree(sets)
    return figures


if __name__ == "__main__":
    main()
