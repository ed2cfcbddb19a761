"""Patches and reboots six hosts under writers: with `shardwright reboot`, and with a plain loop over ssh.

    sudo python -m benchmarks.restart.rebooting [--engines redis valkey bundled] [--keys 300000] [--run COMMAND] [--keep]

Each way gets six fresh hosts of the test lab. Each shard has a writer of its own: redis-py's cluster client, which follows
redirections but repeats no call. At the end, every acknowledged write is read again.
"""

from __future__ import annotations

import argparse
import shlex
import tempfile
import threading
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path

import redis
from benchmarks.common import BenchmarkError, load, save, table, write_section
from benchmarks.restart.planned_stops import told
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.hosts.lab_cluster import ENGINES, Deployed
from tests.kit.hosts.reboots import boot_ids, primaries, rebooted
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

PATCH = "apt-get -q update && apt-get -q -y upgrade && apt-get -q -y install --reinstall libssl3"
"""The last part replaces a library of the servers, even if the archive has no updates."""
TAGS = ("{a0}", "{a1}", "{a2}")
"""One hash tag for each shard."""
PAUSE = 0.005
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


@dataclass(frozen=True)
class Measured:
    """One way to reboot the hosts. `gap` is the longest time in seconds between two acknowledged writes to a shard."""

    engine: str
    way: str
    seconds: float
    writes: int
    failed: int
    lost: int
    gap: float
    zones: int
    errors: list[str]


class Writer(threading.Thread):
    """Writes new keys to one shard until `over` is set."""

    def __init__(self, hosts: list[LabHost], tag: str, over: threading.Event) -> None:
        super().__init__(daemon=True)
        self._client, self._tag, self._over = cluster_client(hosts), tag, over
        self.acknowledged: list[str] = []
        self.errors: list[str] = []
        self.gap = 0.0

    def run(self) -> None:
        last = time.monotonic()
        while not self._over.wait(PAUSE):
            key = f"{self._tag}:{len(self.acknowledged) + len(self.errors)}"
            try:
                self._client.set(key, key)
            except Exception as error:  # redis-py has errors outside of RedisError
                self.errors.append(repr(error))
                continue
            self.acknowledged.append(key)
            now = time.monotonic()
            self.gap, last = max(self.gap, now - last), now
        self.gap = max(self.gap, time.monotonic() - last)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--engines", nargs="+", choices=[*ENGINES], default=["redis", "bundled"])
    parser.add_argument("--keys", type=int, default=300_000, help="keys of 200 bytes that the cluster has before")
    parser.add_argument("--run", default=PATCH, help="what each host runs before its reboot")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    if reason := Lab.available():
        raise BenchmarkError(reason)
    began, lab, found = load(), Lab.of_this_run("bench-reboot"), []
    try:
        for engine in options.engines:
            for way in WAYS:
                with tempfile.TemporaryDirectory() as directory:
                    cluster = Deployed(Path(directory), lab.fresh(6), ENGINES[engine][0])
                    found.append(measure(cluster, way, options.keys, options.run))
                print(found[-1], f"load {load()}", flush=True)
    finally:
        lab.down()
    text = report(found, options.keys, began)
    print(text)
    if options.keep:
        print(
            save(
                "rebooting",
                {"load": began, "keys": options.keys, "run": options.run, "runs": [asdict(one) for one in found]},
            )
        )
        write_section("rebooting", text)


def with_shardwright(cluster: Deployed, command: str) -> None:
    done = cluster.shardwright("reboot", ".", "--run", command, timeout=1800)
    if not done.proved:
        raise BenchmarkError(str(done))


def with_a_loop(cluster: Deployed, command: str) -> None:
    """What a script or Ansible's `serial: 1` does: patch, reboot, and wait until ssh answers with a new boot ID."""
    for host in cluster.hosts:
        boot = host.ssh(BOOT_ID).stdout
        host.ssh(f"sudo DEBIAN_FRONTEND=noninteractive sh -c {shlex.quote(command)}", timeout=600)
        host.ssh("sudo systemctl reboot", check=False)
        wait_for(
            lambda host=host, boot=boot: host.ssh(BOOT_ID, check=False).stdout not in ("", boot), f"{host.name} is back"
        )


WAYS: dict[str, Callable[[Deployed, str], None]] = {
    "`shardwright reboot`": with_shardwright,
    "a plain loop": with_a_loop,
}


def measure(cluster: Deployed, way: str, keys: int, command: str) -> Measured:
    """Deploy and fill the cluster, and reboot its hosts under writers."""
    hosts = cluster.hosts
    if not (done := cluster.run(timeout=600)).proved:
        raise BenchmarkError(str(done))
    fill(hosts, keys)
    valkey = told(hosts[0], "valkey_version")
    engine = f"Redis {told(hosts[0], 'redis_version')}" if valkey == "None" else f"Valkey {valkey}"
    booted, over = boot_ids(hosts), threading.Event()
    writers = [Writer(hosts, tag, over) for tag in TAGS]
    began = time.monotonic()
    for writer in writers:
        writer.start()
    try:
        WAYS[way](cluster, command)
        seconds = time.monotonic() - began
        wait_for(lambda: [told(host, "master_link_status") for host in hosts].count("up") == 3, "all replicas follow")
    finally:
        over.set()
        for writer in writers:
            writer.join()
    if missed := booted.keys() - rebooted(hosts, booted):
        raise BenchmarkError(f"{way}: not rebooted: {sorted(missed)}")
    written = [key for writer in writers for key in writer.acknowledged]
    with cluster_client(hosts) as client:
        lost = sum(key != value for key, value in zip(written, client.mget_nonatomic(written), strict=True))
    errors = [error for writer in writers for error in writer.errors]
    gap, zones = max(writer.gap for writer in writers), len({host.zone for host in primaries(hosts)})
    return Measured(
        engine, way, round(seconds, 1), len(written), len(errors), lost, round(gap, 3), zones, sorted({*errors})[:5]
    )


def cluster_client(hosts: list[LabHost]) -> redis.RedisCluster:
    nodes = [redis.cluster.ClusterNode(host.address, 6379) for host in hosts]
    once = Retry(NoBackoff(), 0)
    return redis.RedisCluster(startup_nodes=nodes, password=CANARY, socket_timeout=5, retry=once, decode_responses=True)


def fill(hosts: list[LabHost], keys: int) -> None:
    with cluster_client(hosts) as client:
        for start in range(0, keys, 1000):
            tag = TAGS[start // 1000 % len(TAGS)]
            client.mset({f"{tag}data:{number}": f"{number:<200}" for number in range(start, min(start + 1000, keys))})


def report(found: list[Measured], keys: int, began: float) -> str:
    """A table with one row for each engine and way."""
    heads = ["engine", "way", "took, s", "writes", "failed", "lost", "longest gap, s", "zones with a primary"]
    rows = [
        [m.engine, m.way, f"{m.seconds:.0f}", f"{m.writes:,}", str(m.failed), str(m.lost), f"{m.gap:.2f}", str(m.zones)]
        for m in found
    ]
    return f"{keys:,} keys of 200 bytes; one run each. Load {began} at the start.\n\n{table(heads, rows)}"


if __name__ == "__main__":
    main()
