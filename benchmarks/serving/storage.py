"""Measures how long a client waits for a write, with the append-only file on a local disk and on NFS.

    sudo python -m benchmarks.serving.storage [--requests 5000] [--rounds 3] [--keep]

Only a kernel can mount NFS, so both servers run in a guest. Its disk and the export are on the same disk of this machine.
"""

from __future__ import annotations

import argparse
import csv
from collections.abc import Iterator
from contextlib import contextmanager

import redis
from benchmarks.common import BenchmarkError, Spread, load, run, save, table, write_section
from tests.kit.lab import Lab
from tests.kit.lab.common import run as must_run
from tests.kit.lab.guest import Guest, NfsServer
from tests.kit.lab.network import network_of
from tests.kit.loopback.servers import bundled_binary

from shardwright.spec.model.mounts import NFS_OPTIONS

PORTS = {"local disk": 7001, "NFS": 7002}
COLUMNS = ("p50_latency_ms", "p99_latency_ms", "max_latency_ms")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--requests", type=int, default=5_000)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options, begun = parser.parse_args(), load()
    found: dict[tuple[str, str], list[dict[str, float]]] = {}
    with servers() as address:
        for _ in range(options.rounds):
            for fsync, requests in (("everysec", options.requests), ("always", options.requests // 10)):
                for place, port in PORTS.items():
                    found.setdefault((fsync, place), []).append(latency(address, port, fsync, requests))
    rows = [[*case, *(Spread.of(r[name] for r in runs).text(2) for name in COLUMNS)] for case, runs in found.items()]
    text = (
        f"{options.rounds} rounds of {options.requests:,} writes, a tenth with `always`; load {begun} at the start.\n\n"
    )
    text += table(["appendfsync", "data on", "median, ms", "99th percentile, ms", "slowest, ms"], rows)
    print(text)
    if options.keep:
        save(
            "storage",
            {"load": begun, "requests": options.requests, "runs": {": ".join(c): r for c, r in found.items()}},
        )
        write_section("storage", text)


@contextmanager
def servers() -> Iterator[str]:
    """Provide the address of a guest with a server on each of `PORTS`."""
    if reason := Lab.available():
        raise BenchmarkError(reason)
    lab = Lab.of_this_run("storage")
    network, disk = network_of(lab.home), lab.home / "disk.img"
    try:
        network.up()
        must_run("mkfs.ext4", "-q", disk, "256M")
        with NfsServer(lab.home / "nfs", network.gateway) as nfs, Guest(lab.home / "guest", network, 1, disk) as guest:
            nfs.directory.chmod(0o1777)
            guest.exec("mount --mkdir /dev/ubda /mnt/7001")
            guest.exec(f"mount --mkdir -t nfs4 -o {NFS_OPTIONS} {nfs.address}:/export /mnt/7002")
            engine = bundled_binary()
            guest.share(engine.parents[1])
            for port in PORTS.values():
                words = f"--port {port} --dir /mnt/{port} --appendonly yes --save '' --protected-mode no"
                ready = f"until grep -qs 'Ready to accept' /tmp/{port}; do sleep 1; done"
                guest.exec(f"{engine} {words} >/tmp/{port} 2>&1 & {ready}", timeout=120)
            yield guest.address
            if not any(b"key:" in file.read_bytes() for file in nfs.directory.glob("appendonlydir/*.aof")):
                raise BenchmarkError("no write has reached the NFS server")
    finally:
        lab.down()


def latency(address: str, port: int, fsync: str, requests: int) -> dict[str, float]:
    """The `COLUMNS` of one client that writes values of 100 bytes, one at a time."""
    with redis.Redis(address, port, socket_timeout=60) as one:
        one.config_set("appendfsync", fsync)
    words = f"-h {address} -p {port} -n {requests} -c 1 -d 100 -t set --csv"
    ran = run([bundled_binary().with_name("valkey-benchmark"), *words.split()])
    rows = list(csv.DictReader(ran.text.splitlines()))
    if ran.code or len(rows) != 1:
        raise BenchmarkError(f"valkey-benchmark: {ran.text[-500:]}")
    return {name: float(rows[0][name]) for name in COLUMNS}


if __name__ == "__main__":
    main()
