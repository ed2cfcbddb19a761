"""Measures how the cost of planning and observing grows with the number of nodes, in CPU seconds of one core.

    python -m benchmarks.deploy.planning [--sizes 6 60 600 1000] [--runs 3] [--servers-up-to 60] [--keep]

The servers are in memory (`FakeCluster` in `tests.kit`), with one replica for each primary.

- *Look*: parse and merge the recorded replies of all servers, without any cache from before.
- *Plan*: make a plan for a cluster that needs no change.
- *Growth*: make a plan that adds a shard and moves slots from all others to it.

Up to `--servers-up-to` nodes, real servers are also observed over TCP. For these, the result is the elapsed time.
"""

from __future__ import annotations

import argparse
import resource
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from benchmarks.common import Spread, load, save, table, write_section
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.loopback.servers import LocalAddresses, Servers
from tests.kit.simulation.strategies import topology

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.members.run_context import RunContext
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.model.slots import SLOT_COUNT
from shardwright.model.wire import Silence
from shardwright.modes.cluster import parsing
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.ports import Addresses, Answer, Command, Transport

FIRST_PORT = 18_600


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sizes", type=int, nargs="+", default=[6, 60, 600, 1000])
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--servers-up-to", type=int, default=60, help="real servers, too, up to that many")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    found = {}
    for nodes in options.sizes:
        found[nodes] = measure(nodes, options.runs)
        if nodes <= options.servers_up_to:
            found[nodes]["real look"] = real_look(nodes, options.runs)
        print(nodes, {name: spread.text(3) for name, spread in found[nodes].items()}, f"load {load()}", flush=True)
    text = report(found)
    print(text)
    if options.keep:
        print(save("planning", {"load": load(), "runs": found}))
        write_section("planning", text)


def report(found: Mapping[int, Mapping[str, Spread]]) -> str:
    """A table with one row for each size."""
    heads = ["nodes", "replies, MB", "look, CPU s", "plan, CPU s", "plan of a growth, CPU s", "real servers: look, s"]
    names = ["replies", "look", "plan", "growth", "real look"]
    rows = [[f"{n:,}", *(row[k].text(3) if k in row else "" for k in names)] for n, row in found.items()]
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10
    return f"{table(heads, rows)}\n\nPeak memory of the process, servers in memory included: {peak:,} MiB."


class Recorded:
    """A transport that replays recorded answers."""

    def __init__(self, answers: Mapping[Seat, Answer], addresses: Addresses) -> None:
        self._answers = answers
        self._addresses = addresses

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:  # noqa: ARG002
        return {seat: self._answers[seat] for seat in requests}

    def endpoint(self, seat: Seat) -> Endpoint:
        return self._addresses.endpoint(seat)

    def close(self) -> None:
        return


class Recording(Recorded):
    """A transport that records the answers of another one."""

    def __init__(self, transport: Transport) -> None:
        super().__init__({}, transport)
        self._transport = transport
        self.kept: dict[Seat, Answer] = {}

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        found = self._transport.ask(requests, timeout=timeout)
        self.kept |= found
        return found


def measure(nodes: int, runs: int) -> dict[str, Spread]:
    """CPU seconds for a cluster of fake servers."""
    wanted = topology(nodes // 2, 1)
    cluster = FakeCluster.of(wanted, gossip="messages" if nodes <= 60 else "instant")
    transport = cluster.transport()
    converge(wanted, RunContext(transport, cluster.clock, cluster.prober()))
    larger = with_one_more(wanted)
    for seat in larger.shards[-1].members:
        cluster.add(seat)
    recording = Recording(transport)
    read_state(larger, recording)
    recorded = Recorded(recording.kept, cluster)
    now, then = read_state(wanted, recorded), read_state(larger, recorded)
    answers = [answer for answer in recording.kept.values() if not isinstance(answer, Silence)]
    size = sum(len(reply) for answer in answers for reply in answer if isinstance(reply, bytes))

    def look_afresh() -> None:
        parsing._peer_of.cache_clear()
        read_state(wanted, recorded)

    return {
        "replies": Spread.of([size / 1e6]),
        "look": cpu(look_afresh, runs),
        "plan": cpu(lambda: planned(wanted, now), runs),
        "growth": cpu(lambda: planned(larger, then), runs),
    }


def planned(wanted: Topology, state: ClusterState) -> None:
    plan(keep_observed_shards(wanted, state), state)


def with_one_more(wanted: Topology) -> Topology:
    """The topology with one more shard, and fewer slots for each of the others."""
    shards = len(wanted.shards) + 1
    added = topology(shards, 1).shards[-1]
    quotas = [SLOT_COUNT // shards + (n < SLOT_COUNT % shards) for n in range(shards)]
    every = (*wanted.shards, added)
    return replace(wanted, shards=tuple(replace(s, quota=q) for s, q in zip(every, quotas, strict=True)))


def real_look(nodes: int, runs: int) -> Spread:
    """Seconds to observe a cluster of real servers on this machine."""
    with (
        tempfile.TemporaryDirectory() as directory,
        Servers(Path(directory), range(FIRST_PORT, FIRST_PORT + nodes)) as servers,
    ):
        members = [replace(server.seat, host=f"h{n}") for n, server in enumerate(servers.servers)]
        count = nodes // 2
        quotas = [SLOT_COUNT // count + (n < SLOT_COUNT % count) for n in range(count)]
        shards = (Shard(f"shard-{n}", tuple(members[n::count]), quota) for n, quota in enumerate(quotas))
        wanted = Topology("planning", tuple(shards))
        transport = RespTransport(LocalAddresses())
        converge(wanted, RunContext(transport, RealClock()))
        taken = []
        for _ in range(runs):
            begun = time.monotonic()
            read_state(wanted, transport)
            taken.append(time.monotonic() - begun)
        transport.close()
    return Spread.of(taken)


def cpu(work: Callable[[], object], runs: int) -> Spread:
    """CPU seconds of `work`, for several runs."""
    taken = []
    for _ in range(runs):
        begun = time.process_time()
        work()
        taken.append(time.process_time() - begun)
    return Spread.of(taken)


if __name__ == "__main__":
    main()
