"""Measures the rates in `shardwright.modes.cluster.rates`, which estimate the time of a plan, with real servers.

    python -m benchmarks.slots.rates [--server PATH] [--rounds 3]

First, a quarter of the slots moves from three primaries to a fourth: without keys, with many small keys, and with a few
large ones. This is done key by key, and atomically if the servers support it. The rates are for a single source: key by
key, and with Redis's imports, the three sources take turns; on Valkey, they work at the same time. Single keys
with a million elements move, too.

Then a replica is added to a primary, without data and with 200 MB. The replica takes over by a failover, and the old
primary restarts empty as its replica. The results are medians.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import redis
from benchmarks.common import BenchmarkError, Spread, load, table
from benchmarks.keys import fill
from benchmarks.slots.move_slots import forced
from tests.kit.engines.releases import version
from tests.kit.loopback.servers import LocalAddresses, Servers, bundled_binary

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.engines import engine_of
from shardwright.engines.product import Capability
from shardwright.engines.version import Version
from shardwright.members.run_context import RunContext
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.topology import Shard, Topology

MOVED = 1 / 4
"""Share of the slots and keys that move."""
SMALL = (120_000, 0)
LARGE = (0, 240)
COPIED = 200
ELEMENTS = 1_000_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", type=Path, help="server binary; the bundled Valkey without it")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--port", type=int, default=18_460)
    parser.add_argument("--without-moves", action="store_true", help="replicas, failovers and starts alone")
    options = parser.parse_args()
    binary = options.server or bundled_binary()
    engine, series = engine_of("redis" if "redis" in binary.name else "valkey"), Version.parse(version(binary))
    at_once = {"by key": 1}
    if engine.can(Capability.ATOMIC_SLOT_MIGRATION, series):
        at_once["atomic"] = 3
    elif engine.can(Capability.ATOMIC_SLOT_IMPORT, series):
        at_once["imported"] = 1
    found: dict[str, list[float]] = {}
    for _ in range(options.rounds):
        for way in () if options.without_moves else at_once:
            empty, small, large = (moving_seconds(options, way, what) for what in ((0, 0), SMALL, LARGE))
            share = MOVED / at_once[way]
            found.setdefault(f"{way}: slots/s", []).append(16_384 * share / empty)
            found.setdefault(f"{way}: keys/s", []).append(SMALL[0] * share / max(small - empty, 1e-3))
            found.setdefault(f"{way}: MB/s", []).append(LARGE[1] * share / max(large - empty, 1e-3))
        for kind, rate in () if options.without_moves else element_rates(options).items():
            found.setdefault(f"by key: elements of a {kind}/s", []).append(rate)
        for megabytes in (0, COPIED):
            for name, value in replica_seconds(options, megabytes).items():
                found.setdefault(f"{megabytes} MB: {name}", []).append(value)
        print({name: round(values[-1], 2) for name, values in found.items()}, f"load {load()}", flush=True)
    print(table(["what", "median"], [[name, Spread.of(v).text(2)] for name, v in found.items()]))


def wanted(servers: Servers, shards: int) -> Topology:
    nodes = [replace(server.seat, host=f"h{n}") for n, server in enumerate(servers.servers[:shards])]
    quotas = [16_384 // shards + (n < 16_384 % shards) for n in range(shards)]
    found = tuple(
        Shard(f"shard-{n}", (node,), quota) for n, (node, quota) in enumerate(zip(nodes, quotas, strict=True))
    )
    return Topology("moving", found, product="redis" if "redis" in str(servers[0].binary) else "valkey")


def converge_without_slots(servers: Servers, transport: RespTransport) -> None:
    """Add the fourth server to the cluster, without any slots."""
    meet = [("CLUSTER", "MEET", "127.0.0.1", s.port, s.endpoint.bus_port) for s in servers.servers[:3]]
    transport.ask({servers[3].seat: [("CLUSTER", "SET-CONFIG-EPOCH", 9), *meet]}, timeout=5)
    four = wanted(servers, 4)
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        state = read_state(four, transport)
        if (
            state.agreed
            and len(state.nodes) == 4
            and all(n.view.cluster_ok and len(n.knows) == 3 for n in state.nodes.values())
        ):
            return
        time.sleep(0.1)
    raise BenchmarkError("the fourth server was not taken in")


def moving_seconds(options: argparse.Namespace, way: str, keys: tuple[int, int]) -> float:
    """Seconds to move a quarter of the slots."""
    with (
        tempfile.TemporaryDirectory() as directory,
        Servers(Path(directory), range(options.port, options.port + 4), binary=options.server) as servers,
    ):
        transport = RespTransport(LocalAddresses())
        context = RunContext(transport, RealClock())
        converge(wanted(servers, 3), context)
        converge_without_slots(servers, transport)
        fill(wanted(servers, 3), transport, *keys)
        with forced(way):
            seconds = seconds_of(lambda: converge(wanted(servers, 4), context))
        transport.close()
        return seconds


def element_rates(options: argparse.Namespace) -> dict[str, float]:
    """Elements that MIGRATE moves in a second, if they are all in one key. By its type."""
    calls = {
        "hash": "'HSET', KEYS[1], 'e' .. n, n",
        "set": "'SADD', KEYS[1], 'e' .. n",
        "zset": "'ZADD', KEYS[1], n, 'e' .. n",
    }
    ports, rates = range(options.port, options.port + 2), {}
    with (
        tempfile.TemporaryDirectory() as directory,
        Servers(Path(directory), ports, binary=options.server, settings={"cluster-enabled": "no"}),
        redis.Redis("127.0.0.1", ports[0], socket_timeout=120) as source,
    ):
        for kind, call in calls.items():
            source.eval(f"for n = 1, {ELEMENTS} do redis.call({call}) end", 1, kind)
            rates[kind] = ELEMENTS / seconds_of(partial(source.migrate, "127.0.0.1", ports[1], kind, 0, 60_000))
    return rates


def replica_seconds(options: argparse.Namespace, megabytes: int) -> dict[str, float]:
    """Seconds to add a replica, fail over, and restart empty with a full copy, for a shard with this much data."""
    with (
        tempfile.TemporaryDirectory() as directory,
        Servers(Path(directory), range(options.port, options.port + 4), binary=options.server) as servers,
    ):
        transport = RespTransport(LocalAddresses())
        context = RunContext(transport, RealClock())
        converge(wanted(servers, 3), context)
        fill(wanted(servers, 3), transport, 0, megabytes * 3)
        more = with_replica(servers)
        copy = seconds_of(lambda: converge(more, context))
        failover = seconds_of(lambda: lead(more, transport, servers[3].seat))
        servers[0].kill()

        def start() -> None:
            servers[0].start()
            until(lambda: linked_now(more, transport))

        restart = seconds_of(start)
        transport.close()
        return {"replica, s": copy, "failover, s": failover, "start, s": restart}


def with_replica(servers: Servers) -> Topology:
    """The topology in which the fourth server is a replica of the first."""
    three = wanted(servers, 3)
    extra = replace(wanted(servers, 4).shards[3].members[0])
    first = three.shards[0]
    return replace(three, shards=(Shard(first.name, (*first.members, extra), first.quota), *three.shards[1:]))


def lead(topology: Topology, transport: RespTransport, replica: Seat) -> None:
    transport.ask({replica: [("CLUSTER", "FAILOVER")]}, timeout=5)
    until(lambda: read_state(topology, transport).nodes[replica].slots and linked_now(topology, transport))


def linked_now(topology: Topology, transport: RespTransport) -> bool:
    state = read_state(topology, transport)
    whole = len(state.nodes) == len(topology.nodes) and state.agreed
    return whole and all(n.view.cluster_ok and n.view.primary_link_up for n in state.nodes.values())


def until(holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError("not within 120 s")
        time.sleep(0.02)


def seconds_of(work: Callable[[], object]) -> float:
    begun = time.monotonic()
    work()
    return time.monotonic() - begun


if __name__ == "__main__":
    main()
