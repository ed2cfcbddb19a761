"""Helpers for simulations: make a fake cluster, run a deploy, and check the result in the servers' memory."""

from __future__ import annotations

from contextlib import suppress

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.server import ALL, FakeServer
from tests.kit.fake_cluster.transport import FakeTransport, Killed
from tests.kit.simulation.strategies import Fault, Network

from shardwright.errors import ShardwrightError
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Phase, PhaseKind
from shardwright.modes.cluster.control.converge import Outcome, converge
from shardwright.modes.cluster.topology import Topology

VERSIONS = {"valkey": "9.1.2", "redis": "7.0.15"}
CALM = Network(0, (0.0002, 0.002), 0.0)


def servers_for(topology: Topology, network: Network = CALM, **options: object) -> FakeCluster:
    return FakeCluster.of(
        topology,
        version=VERSIONS[topology.product],
        seed=network.seed,
        delay=network.delay,
        loss=network.loss,
        **options,
    )


def deploy(topology: Topology, cluster: FakeCluster, allowed: tuple[str, ...] = ()) -> tuple[Outcome, FakeTransport]:
    transport = cluster.transport()
    context = RunContext(transport, cluster.clock, cluster.prober(), allowed=allowed)
    return converge(topology, context), transport


def planned(outcome: Outcome) -> list[Phase]:
    """The phases of the plan that were carried out, without the repairs during waits."""
    return [phase for phase in outcome.phases if phase.kind is PhaseKind.PLANNED]


def interrupted(topology: Topology, cluster: FakeCluster, fault: Fault) -> None:
    """Run a deploy with this fault. It may die, fail, or succeed."""
    transport = cluster.transport()
    fault.arm(transport)
    with suppress(Killed, ShardwrightError):
        converge(topology, RunContext(transport, cluster.clock, cluster.prober()))


def judge(topology: Topology, cluster: FakeCluster) -> list[str]:
    """Find everything that is wrong with the cluster, in the servers' memory. Does not use the code under test."""
    wrong: list[str] = []
    servers = {server.seat: server for server in cluster.servers}
    staying = [seat for seat in topology.spares if not seat.leaving and not seat.shard]
    spares = [servers[seat] for seat in staying if seat in servers and servers[seat].peers]
    ids = {servers[node].id for node in topology.nodes} | {spare.id for spare in spares}
    for spare in spares:
        if spare.myself.replica or spare.owned or len(spare.store):
            wrong.append(f"the spare {spare.seat} is still in a shard")
        if spare.product == "redis":
            wrong.append(f"the spare {spare.seat} is a member, and Redis counts its failure reports")
    claimed = 0
    for shard in topology.shards:
        members = [servers[node] for node in shard.members]
        primaries = [s for s in members if not s.myself.replica]
        if len(primaries) != 1:
            wrong.append(f"{shard.name} has {len(primaries)} primaries")
            continue
        lead = primaries[0]
        if lead.owned.bit_count() != shard.quota or claimed & lead.owned:
            wrong.append(f"{shard.name} owns {lead.owned.bit_count()} slots, wanted {shard.quota} of its own")
        claimed |= lead.owned
        for replica in members:
            if replica is not lead and (replica.myself.primary_id != lead.id or not replica.copying.up):
                wrong.append(f"{replica.seat} is no linked replica of {lead.seat}")
            if replica is not lead and replica.store.values() != lead.store.values():
                wrong.append(f"{replica.seat} has other keys than {lead.seat}")
    if claimed != ALL:
        wrong.append(f"{16384 - claimed.bit_count()} slots have no owner")
    truth = {s.id: (s.myself.replica, s.myself.primary_id, s.owned) for s in servers.values()}
    for server in (*(servers[node] for node in topology.nodes), *spares):
        wrong += _views(server, ids, truth, topology)
    return wrong


def _views(
    server: FakeServer, ids: set[str], truth: dict[str, tuple[bool, str | None, int]], topology: Topology
) -> list[str]:
    wrong = [] if server.ok else [f"{server.seat} reports that the cluster is not ok"]
    known = {peer.id for peer in server.peers.values() if not peer.handshake}
    if known | {server.id} != ids:
        wrong.append(f"{server.seat} knows {len(known)} peers, wanted {len(ids) - 1}")
    for peer in server.peers.values():
        if peer.id in truth and (peer.replica, peer.primary_id, peer.slots) != truth[peer.id]:
            wrong.append(f"{server.seat} has an old picture of {peer.at}")
    for name, value in topology.live:
        if server.settings[name] != value:
            wrong.append(f"{server.seat} runs with {name} {server.settings[name]}, wanted {value}")
    return wrong


def shape(topology: Topology, cluster: FakeCluster) -> list[tuple[str, str | None, str]]:
    """The final state without IDs and epochs: the primary and the slots of each node."""
    names = {cluster[node].id: str(node) for node in topology.nodes}
    rows = []
    for node in topology.nodes:
        server = cluster[node]
        lead = names.get(server.myself.primary_id or "")
        rows.append((str(node), lead, f"{server.owned:x}"))
    return rows


def watch_owners(cluster: FakeCluster, every: float = 0.02) -> list[str]:
    """Watch that no slot loses its owner once it has one. Returns a list, to which violations are added."""
    breaches: list[str] = []
    served = 0

    def look() -> None:
        nonlocal served
        now = 0
        for server in cluster.servers:
            now |= server.owned
        if served & ~now:
            breaches.append(f"at {cluster.clock.now():.3f} s {(served & ~now).bit_count()} slots have no owner")
        served |= now

    look()
    cluster.clock.every(every, look)
    return breaches
