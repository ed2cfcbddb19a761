"""Measures verify against an earlier release, and verify --deep against a script that scans and compares.

    python -m benchmarks.verifying [--peer CHECKOUT] [--keys 1000000] [--rounds 3] [--keep]

Three shards with one replica each run on loopback. Each time is that of a whole command, with its start.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import closing
from pathlib import Path

import redis
from tests.kit.clusters import Lab, client, lab
from tests.kit.servers import LocalAddresses
from tests.kit.waiting import wait_for

from shardwright.adapters.resp import RespTransport

from .backup import SHARDWRIGHT, SPEC, timed, writing
from .common import BenchmarkError, Spread, load, save, table, write_section
from .keys import fill

PLAIN, RELEASE = "`shardwright verify`", "`shardwright verify` of the earlier release"
DEEP, SCRIPT = "`shardwright verify --deep`", "a script with redis-py: SCAN, then DUMP and PEXPIRETIME in pipelines"
PEERS = {PLAIN: RELEASE, DEEP: SCRIPT}
Figures = dict[str, list[float]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--peer", type=Path, help="another checkout of shardwright, with its own .venv")
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    parser.add_argument("--compare", type=int, nargs="+", metavar="PORT", help="be the script, for these replicas")
    options = parser.parse_args()
    if options.compare:
        for port in options.compare:
            scan_and_compare(port)
        return
    begun = load()
    seconds, p99 = measured(options.keys, options.rounds, options.peer)
    rows = []
    for name, times in seconds.items():
        ratios = [ours / theirs for ours, theirs in zip(times, seconds.get(PEERS.get(name, ""), ()), strict=False)]
        latency = Spread.of(p99[name]).text(1) if name in p99 else ""
        rows.append([name, Spread.of(times).text(2), Spread.of(ratios).text(2) if ratios else "", latency])
    text = (
        f"{options.rounds} rounds, {options.keys:,} keys of 100 bytes; load {begun} at the start. "
        f"Without a comparison, the client's p99 is {Spread.of(p99['idle']).text(1)} ms.\n\n"
        f"{table(['command', 'seconds', 'times the next row', 'client p99, ms'], rows)}"
    )
    print(text)
    if options.keep:
        save("verifying", {"load": begun, "keys": options.keys, "seconds": seconds, "p99_ms": p99})
        write_section("verifying", text)


def measured(keys: int, rounds: int, peer: Path | None) -> tuple[Figures, Figures]:
    """For each command: its seconds, and the client's p99 in milliseconds."""
    seconds: Figures = defaultdict(list)
    p99: Figures = defaultdict(list)
    with tempfile.TemporaryDirectory() as name, lab(Path(name)) as made:
        Path(name, "cluster.yml").write_text(SPEC.format(engine="valkey", ports=made.ports), "utf-8")
        reports = ("--reports", f"{name}/reports")
        timed(SHARDWRIGHT, "apply", name, *reports)
        replicas = filled(made, keys)
        for _ in range(rounds):
            for _ in range(3):
                seconds[PLAIN].append(timed(SHARDWRIGHT, "verify", name, *reports))
                if peer is not None:
                    seconds[RELEASE].append(timed(peer / ".venv/bin/shardwright", "verify", name, *reports))
            with writing(made, p99["idle"]):
                time.sleep(2)
            with writing(made, p99[DEEP]):
                seconds[DEEP].append(timed(SHARDWRIGHT, "verify", name, "--deep", *reports))
            with writing(made, p99[SCRIPT]):
                seconds[SCRIPT].append(timed(sys.executable, "-m", "benchmarks.verifying", "--compare", *replicas))
    return seconds, p99


def filled(made: Lab, keys: int) -> list[str]:
    """Write the keys. Returns the ports of the replicas."""
    with closing(RespTransport(LocalAddresses(), None)) as transport:
        fill(made.topology, transport, keys)
    wait_for(lambda: sum(client(port).dbsize() for port in made.ports) == 2 * keys, "all keys have arrived")
    return [str(port) for port in made.ports if port not in made.primary_ports()]


def scan_and_compare(port: int) -> None:
    """Compare a replica with its primary as a short script would. DUMP is good enough for strings."""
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
