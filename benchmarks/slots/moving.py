"""Measures the time to move a quarter of the slots to a fourth shard: shardwright against the cli's rebalance.

    python -m benchmarks.slots.moving [--keys 1000000 10000000] [--engines redis-8.8 valkey-9.1] [--rounds 3] [--keep]

In each round, each way gets new servers: ``CLI --cluster rebalance --cluster-use-empty-masters`` with its defaults,
shardwright key by key, and shardwright with atomic migration if the servers support it. Each shard has a replica, and
the servers have the settings of a default cluster.yml. At the start, the fourth shard has joined, but has no slots.

Meanwhile, a client in its own process reads and writes small keys. Its p99 is measured only during the move.
"""

from __future__ import annotations

import argparse
import json
import os
import select
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

import redis
from benchmarks.common import RESULTS, ROOT, BenchmarkError, Spread, load, run, save, table, write_section
from tests.kit.engines.releases import NAMES, release, version
from tests.kit.loopback import clusters
from tests.kit.loopback.servers import Servers
from tests.kit.ports import block
from tests.kit.waiting import wait_for

from shardwright.engines import engine_of
from shardwright.engines.product import Capability
from shardwright.engines.version import Version
from shardwright.model.slots import SLOT_COUNT, slot_of

QUARTER = 4096
LIMIT = 3600.0
WAYS = ("atomic", "by key", "cli")
PEER = "peer checkout"
FILL = """
local value = string.rep('x', ARGV[3])
for n = tonumber(ARGV[1]), ARGV[2] - 1, 16384 do redis.call('SET', KEYS[1] .. n, value) end
"""
"""Sets one slot's share of the keys: from number ARGV[1] to below ARGV[2], of ARGV[3] bytes. KEYS[1] has its hash tag."""
Runs = dict[str, list[dict[str, float]]]
"""The results of each round, by way."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--engines", nargs="+", choices=NAMES, default=["redis-8.8", "valkey-9.1"])
    parser.add_argument("--server", type=Path, help="a server binary, instead of --engines")
    parser.add_argument("--cli", type=Path, help="redis-cli or valkey-cli; default: the one beside the server")
    parser.add_argument("--keys", type=int, nargs="+", default=[1_000_000, 10_000_000], help="keys of 100 bytes")
    parser.add_argument("--big", type=int, default=0, help="keys of 1 MB")
    parser.add_argument("--ways", nargs="+", choices=WAYS, default=WAYS)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--peer", type=Path, help="a checkout of another release with its .venv; its rows are not kept")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    binaries = [options.server] if options.server else [release(*name.split("-")) for name in options.engines]
    for binary in binaries:
        about = {"servers": title(binary), "rounds": options.rounds, "load": load(), "big": options.big}
        found = {str(keys): rounds(binary, keys, options) for keys in options.keys}
        print(report(about, found))
        if options.keep:
            ours = {keys: {way: rows for way, rows in runs.items() if way != PEER} for keys, runs in found.items()}
            save(f"moving-{product(binary)}", {**about, "runs": ours})
            kept = [json.loads(path.read_text("utf-8")) for path in sorted(RESULTS.glob("moving-*.json"))]
            write_section("moving", "\n\n".join(report(one, one["runs"]) for one in kept))


def product(binary: Path) -> str:
    return "redis" if "redis" in binary.name else "valkey"


def title(binary: Path) -> str:
    return f"{product(binary).title()} {version(binary)}"


def rounds(binary: Path, keys: int, options: argparse.Namespace) -> Runs:
    """Let the ways take turns."""
    engine, series = engine_of(product(binary)), Version.parse(version(binary))
    atomic = engine.can(Capability.ATOMIC_SLOT_MIGRATION, series) or engine.can(Capability.ATOMIC_SLOT_IMPORT, series)
    ways = [way for way in options.ways if atomic or way != "atomic"] + [PEER] * bool(options.peer)
    found: Runs = {}
    for number in range(options.rounds):
        for way in ways:
            row = measure(way, binary, keys, options)
            found.setdefault(way, []).append(row)
            print(f"{title(binary)}, {keys:,} keys, round {number + 1}: {way}: {row}, load {load()}", flush=True)
    return found


def report(about: dict[str, Any], found: dict[str, Runs]) -> str:
    """For each number of keys: the medians, and how many times longer the cli and a move by key take in each round."""
    figures = {"seconds": "s", "cpu": "tool's CPU, s", "server_cpu": "servers' CPU, s", "memory": "tool's peak, MB"}
    figures |= {"p99_ms": "p99, ms", "max_ms": "longest call, ms"}
    rows = []
    for keys, runs in found.items():
        for way, own in runs.items():
            cells = [Spread.of(row[name] for row in own).text() for name in figures]
            for other in ("cli", "by key"):
                pairs = zip(runs.get(other, ()), own, strict=False)
                ratios = [theirs["seconds"] / ours["seconds"] for theirs, ours in pairs]
                cells.append(Spread.of(ratios).text() if ratios else "")
            rows.append([f"{int(keys):,}", way, *cells])
    large = f" Also {about['big']:,} keys of 1 MB." if about["big"] else ""
    head = f"**{about['servers']}.** Rounds: {about['rounds']}. Load at the start: {about['load']}.{large}"
    heads = ["keys", "way", *figures.values(), "cli's time / this", "time by key / this"]
    return f"{head}\n\n{table(heads, rows)}"


@contextmanager
def filled_cluster(binary: Path, keys: int, big: int) -> Iterator[tuple[Servers, Path]]:
    """Three shards with keys and a fourth without slots, and their directory."""
    with tempfile.TemporaryDirectory() as name, block() as ports, Servers(Path(name), ports[:8], binary=binary) as made:
        servers = [clusters.client(server.port) for server in made.servers]
        converge_to(3, made, Path(name), "atomic", ROOT)
        join_fourth_shard(made)
        fill(servers[:6], keys, big)
        wait_for(lambda: is_quiet(servers), "replicas and files have all keys", LIMIT)
        yield made, Path(name)


def measure(
    way: str, binary: Path, keys: int, options: argparse.Namespace, link: dict[str, str] | None = None
) -> dict[str, float]:
    """Move slots once on new servers. Returns times, memory, and the results of the client."""
    with filled_cluster(binary, keys, options.big) as (made, directory):
        ports = [server.port for server in made.servers]
        servers = [clusters.client(port) for port in ports]
        held, cpu = key_count(servers), server_cpu(servers)
        with client(ports[0]) as saw:
            time.sleep(2)
            saw.mark()
            if way == "cli":
                row = rebalance(options.cli or binary.with_name(f"{product(binary)}-cli"), ports[0])
            else:
                row = converge_to(4, made, directory, way, options.peer if way == PEER else ROOT, link)
            saw.mark()
        row["server_cpu"] = server_cpu(servers) - cpu
        wait_for(lambda: all(map(sees_quarters, servers)), "each shard has a quarter of the slots")
        if key_count(servers) < held:
            raise BenchmarkError(f"{way}: keys were lost")
    before, during = saw.parts
    row |= {"before_p99_ms": p99(before), "p99_ms": p99(during), "max_ms": max(during, default=0) * 1000}
    return {name: round(value, 2) for name, value in row.items()}


def converge_to(
    shards: int, made: Servers, directory: Path, way: str, checkout: Path, link: dict[str, str] | None = None
) -> dict[str, float]:
    """Let the shardwright of `checkout` make so many shards of the first servers.

    With `link`, the variables of `far_away` or none of them, it previews its plan first, and also returns its estimate.
    """
    servers = made.servers[: 2 * shards]
    hosts = [
        {"name": "here", "address": "127.0.0.1", "connect": "@local", "ports": [server.port for server in servers]}
    ]
    spec = {"name": "moving", "engine": product(servers[0].binary), "shards": shards, "hosts": hosts}
    file = directory / "cluster.yml"
    file.write_text(json.dumps(spec | {"spread": "none"}), encoding="utf-8")
    python = sys.executable if checkout == ROOT else checkout / ".venv/bin/python"
    words = [python, "-P", ROOT / "benchmarks/slots/move_slots.py", file, way]
    variables = {**os.environ, "PYTHONPATH": str(checkout / "src")}
    if link is not None:
        words.append("preview")
        variables |= link
    done = run(words, env=variables, limit=LIMIT)
    if done.code:
        raise BenchmarkError(done.text[-2000:])
    return {**json.loads(done.text.splitlines()[-1]), "memory": done.memory}


def rebalance(cli: Path, port: int) -> dict[str, float]:
    done = run([cli, "--cluster", "rebalance", f"127.0.0.1:{port}", "--cluster-use-empty-masters"], limit=LIMIT)
    if done.code:
        raise BenchmarkError(done.text[-2000:])
    return {"seconds": done.wall, "cpu": done.cpu, "memory": done.memory}


def join_fourth_shard(made: Servers) -> None:
    """Add the last two servers as a primary without slots and its replica, with the settings of the first server."""
    servers = [clusters.client(server.port) for server in made.servers]
    settings, untouched = servers[0].config_get("*"), servers[6].config_get("*")
    own = ("port", "dir", "pidfile")
    for epoch, server in enumerate(servers[6:], 20):
        for name, value in settings.items():
            if value != untouched[name] and name not in (*own, "replicaof", "slaveof"):
                server.config_set(name, value)
        server.execute_command("CLUSTER", "SET-CONFIG-EPOCH", epoch)
    for server in servers[6:]:
        for other in made.servers:
            server.execute_command("CLUSTER", "MEET", "127.0.0.1", other.port)
    wait_for(lambda: all(len(clusters.nodes_of(s)) == len(clusters.met(s)) == 8 for s in servers), "all have met", 60)
    primary = servers[6].execute_command("CLUSTER", "MYID")
    servers[7].execute_command("CLUSTER", "REPLICATE", primary)

    def is_known(server: redis.Redis) -> bool:
        return any(row["primary"] == primary for row in clusters.nodes_of(server).values())

    wait_for(lambda: all(map(is_known, servers)) and is_quiet(servers), "the fourth shard has its replica", 60)


def fill(servers: list[redis.Redis], small: int, large: int) -> None:
    """Set `small` keys of 100 bytes and `large` keys of 1 MB, by a script on each primary."""
    tags: dict[int, str] = {}
    for number in count():
        tags.setdefault(slot_of(b"%d" % number), f"{{{number}}}")
        if len(tags) == SLOT_COUNT:
            break

    def fill_one(server: redis.Redis) -> None:
        (slots,) = (row["slots"] for row in clusters.nodes_of(server).values() if row["myself"])
        pipeline, script = server.pipeline(transaction=False), server.script_load(FILL)
        for position, slot in enumerate(slots):
            first = slot * 5_003 % SLOT_COUNT  # spreads fewer keys than slots over all shards
            pipeline.evalsha(script, 1, f"{tags[slot]}k", first, small, 100)
            if first < large:
                pipeline.evalsha(script, 1, f"{tags[slot]}b", first, large, 1_000_000)
            if position % 50 == 49:
                pipeline.execute()
                server.wait(1, 5_000)
        pipeline.execute()

    with ThreadPoolExecutor() as pool:
        list(pool.map(fill_one, servers))
    if key_count(servers) != small + large:
        raise BenchmarkError(f"the servers have {key_count(servers):,} keys")


def is_quiet(servers: list[redis.Redis]) -> bool:
    """Whether all replicas have their keys, and no server writes a file."""
    infos = [server.info() for server in servers]
    replicas = [info for info in infos if info["role"] == "slave"]
    copied = sum(info.get("db0", {}).get("keys", 0) for info in replicas) == key_count(servers)
    forks = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled")
    linked = all(info["master_link_status"] == "up" for info in replicas)
    return linked and copied and not any(info[name] for info in infos for name in forks)


def key_count(servers: list[redis.Redis]) -> int:
    """The number of keys on all primaries."""
    return sum(server.dbsize() for server in servers if server.info("replication")["role"] == "master")


def server_cpu(servers: list[redis.Redis]) -> float:
    """The CPU seconds of all servers so far, with their forks."""
    names = ("used_cpu_sys", "used_cpu_user", "used_cpu_sys_children", "used_cpu_user_children")
    return sum(info[name] for info in (server.info("cpu") for server in servers) for name in names)


def sees_quarters(server: redis.Redis) -> bool:
    sizes = [len(row["slots"]) for row in clusters.nodes_of(server).values() if row["slots"]]
    return len(sizes) == 4 and all(abs(size - QUARTER) <= 2 for size in sizes)


class Saw:
    """The results of the client: the seconds of each call, in one list for each part between two marks."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process
        self.parts: list[list[float]] = []

    def mark(self) -> None:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write("mark\n")
        self._process.stdin.flush()
        self.parts.append(json.loads(self._process.stdout.readline()))


@contextmanager
def client(port: int) -> Iterator[Saw]:
    words = [sys.executable, "-c", "from benchmarks.slots.moving import calls; calls()", str(port)]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Saw(process)
        finally:
            process.kill()


def calls() -> None:
    """The client process: makes one call after the other, and measures each, including redirections."""
    cluster = redis.RedisCluster("127.0.0.1", int(sys.argv[1]))
    seconds: list[float] = []
    number = 0
    while True:
        begun = time.monotonic()
        try:
            cluster.set(f"c{number % 5000}", "v") if number % 2 else cluster.get(f"c{number % 5000}")
        except Exception:
            cluster.nodes_manager.initialize()
        seconds.append(time.monotonic() - begun)
        number += 1
        if select.select([sys.stdin], [], [], 0)[0]:
            if not sys.stdin.readline():
                return
            print(json.dumps(seconds), flush=True)
            seconds.clear()


def p99(seconds: list[float]) -> float:
    return round(sorted(seconds)[int(len(seconds) * 0.99)] * 1000, 1) if seconds else 0.0


if __name__ == "__main__":
    main()
