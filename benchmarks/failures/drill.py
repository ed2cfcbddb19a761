"""Measures how long a shard rejects writes after ``kill -9`` of its primary, for different node timeouts.

    python -m benchmarks.failures.drill [--server PATH] [--timeouts 2 5] [--rounds 3] [--keep]

It forms three shards on six servers on loopback, then runs `drill` several times, each time for another shard. Every 10
ms, each shard gets one write and one read. The drill kills the primary, waits until the replica is elected, starts the
old primary, and makes it the primary again. So this measures the failover of the engine; the drill only counts.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from benchmarks.common import BenchmarkError, Spread, load, save, table, write_section
from tests.kit.loopback.servers import LocalAddresses, Servers

from shardwright.adapters.background_load import ThreadedLoad
from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.members.drills.control.write_accounting import Client, MemberClient
from shardwright.members.drills.control.writers import TTL
from shardwright.members.drills.findings import drill_findings
from shardwright.members.run_context import RunContext
from shardwright.model.drill import DrillKind, DrillOutcome, DrillTarget
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control import drill as drilling
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.drill import Drill
from shardwright.modes.cluster.topology import Shard, Topology

INTERVAL = 0.01
CALL_SECONDS = 0.25


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", type=Path, help="server binary; the bundled Valkey without it")
    parser.add_argument("--timeouts", type=float, nargs="+", default=[2.0, 5.0], help="node timeouts in seconds")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--port", type=int, default=18_500)
    parser.add_argument("--keep", action="store_true")
    options = parser.parse_args()
    began, found = load(), {}
    for timeout in options.timeouts:
        found[timeout] = rounds(timeout, options)
    text = report(found, began)
    print(text)
    if options.keep:
        about = {"server": str(options.server or "bundled").rpartition("/")[2], "load": began}
        print(save("drill", {"about": about, "runs": {str(t): rows for t, rows in found.items()}}))
        write_section("drill", text)


def rounds(timeout: float, options: argparse.Namespace) -> list[dict[str, float]]:
    """Run several drills on one cluster."""
    with tempfile.TemporaryDirectory() as directory:
        ports = range(options.port, options.port + 6)
        settings = {"cluster-node-timeout": f"{timeout * 1000:.0f}"}
        with Servers(Path(directory), ports, binary=options.server, settings=settings) as servers:
            transport = RespTransport(LocalAddresses())
            try:
                context = RunContext(transport, RealClock())
                topology = converge(wanted(servers, timeout), context).topology
                rows = []
                for number in range(options.rounds):
                    rows.append(measure(topology, context, servers, f"shard-{number % 3 + 1}"))
                    print(f"node timeout {timeout:g} s: {rows[-1]}, load {load()}", flush=True)
                return rows
            finally:
                transport.close()


def wanted(servers: Servers, timeout: float) -> Topology:
    nodes = [
        replace(server.seat, host=f"h{n}", zone="abc"[(n + n // 3) % 3]) for n, server in enumerate(servers.servers)
    ]
    shards = tuple(Shard(f"shard-{n + 1}", (nodes[n], nodes[n + 3]), 5461 + (n == 0)) for n in range(3))
    made = Topology("drill", shards, product="redis" if "redis" in str(servers[0].binary) else "valkey")
    live = dict(made.live) | {"cluster-node-timeout": f"{timeout * 1000:.0f}"}
    return replace(made, live=tuple(live.items()))


def measure(topology: Topology, context: RunContext, servers: Servers, shard: str) -> dict[str, float]:
    """Run one drill. Returns its results for the shard whose primary was killed, and for the others."""
    with ExitStack() as ending:

        def client(members: Sequence[Seat]) -> Client:
            transport = RespTransport(LocalAddresses())
            ending.callback(transport.close)
            return MemberClient(transport, members, context.clock, ttl=TTL, timeout=CALL_SECONDS)

        wish = Drill(
            DrillKind.PROCESS, shard, lambda t, _s: Kill(servers, t), ThreadedLoad(INTERVAL), client, INTERVAL, "bench"
        )
        judge = ending.enter_context(patch.object(drilling, drill_findings.__name__, wraps=drill_findings))
        proof = drilling.drill(topology, context, wish)
    if not proof.report.healthy:
        raise BenchmarkError("\n".join(f"{f.code}: {f.message}" for f in proof.report.findings))
    outcome: DrillOutcome = judge.call_args.args[0]
    led = next(t for t in outcome.told if t.shard == shard)
    others = [t for t in outcome.told if t.shard != shard]
    return {
        "unavailable": round(led.gap, 2),
        "reads": round(led.read_gap, 2),
        "others": round(max(t.gap for t in others), 2),
        "acknowledged": sum(t.acknowledged for t in outcome.told),
        "lost": sum(t.lost or 0 for t in outcome.told),
        "whole": round(outcome.whole_after or 0.0, 1),
    }


class Kill:
    """Kills the target's server, and starts it again."""

    def __init__(self, servers: Servers, target: DrillTarget) -> None:
        self._server = next(s for s in servers.servers if s.seat == target.nodes[0])

    def strike(self) -> None:
        self._server.kill()

    def lift(self) -> None:
        if self._server.process is None:
            self._server.start()


def report(found: dict[float, list[dict[str, float]]], began: float) -> str:
    """The results as a table."""
    rows = []
    for timeout, runs in found.items():
        cells = [Spread.of(r[key] for r in runs).text(2) for key in ("unavailable", "reads", "others")]
        counts = [f"{sum(int(r[key]) for r in runs):,}" for key in ("acknowledged", "lost")]
        rows.append([f"{timeout:g}", *cells, *counts, Spread.of(r["whole"] for r in runs).text(1)])
    heads = [
        "node timeout, s",
        "no write, s",
        "no read, s",
        "no write elsewhere, s",
        "acknowledged",
        "lost",
        "whole, s",
    ]
    count = len(next(iter(found.values())))
    return f"{count} drills for each node timeout; load {began} at the start.\n\n{table(heads, rows)}"


if __name__ == "__main__":
    main()
