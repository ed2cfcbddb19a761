"""A fake cluster under a writer whose servers must all restart, and a supervisor that watches each restart."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.supervisor import FakeSupervisor
from tests.kit.fake_cluster.transport import FakeTransport
from tests.kit.simulation.simulations import CALM, deploy, judge
from tests.kit.simulation.strategies import Network
from tests.kit.traffic.accounting import FakeClient, Writer

from shardwright.members.run_context import RunContext
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.converge import Outcome, converge
from shardwright.modes.cluster.topology import Topology

BASE = {"appendonly": "yes", "cluster-node-timeout": "2000", "repl-diskless-sync-delay": "0"}
AT_START = {**BASE, "databases": "32"}
"""With a setting that no server takes live."""


class Watched(FakeSupervisor):
    """Sees for itself that nothing is stopped that must not be."""

    def __init__(self, cluster: FakeCluster, transport: FakeTransport, wanted: Topology, **how: object) -> None:
        super().__init__(cluster, transport, **how)  # type: ignore[arg-type]
        self._servers, self._wanted = cluster, wanted

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """Refuses to be part of an outage."""
        assert all(not self._servers[e].owned for e in nodes), "a primary would be stopped"
        assert all(server.running for server in self._servers.servers), "somebody else is down still"
        assert len({n.host for n in self._wanted.nodes if n in nodes}) == 1
        shards = [self._wanted.shard_of(e).name for e in nodes]
        assert len(set(shards)) == len(shards), "two members of a shard"
        for name in shards:
            members = [self._servers[n] for s in self._wanted.shards if s.name == name for n in s.members]
            lead = next(server for server in members if server.owned)
            rest = [s for s in members if s is not lead and s.seat not in nodes]
            assert len(members) < 3 or any(s.copying.up and not s.copying.syncing for s in rest), "the last copy"
        return super().restart(nodes)


class Scene:
    """A cluster that runs, and what its files and binaries have become."""

    def __init__(
        self,
        wanted: Topology,
        runs: tuple[str, str],
        becomes: tuple[str, str],
        network: Network = CALM,
    ) -> None:
        live = dict(wanted.live) | {k: v for k, v in BASE.items() if k in dict(wanted.live)}
        base = replace(wanted, live=tuple(live.items()), settings=(("appendonly", "yes"),))
        self.cluster = FakeCluster.of(
            replace(base, product=runs[0]),
            version=runs[1],
            settings=BASE,
            seed=network.seed,
            delay=network.delay,
        )
        deploy(replace(base, product=runs[0]), self.cluster)
        self.becomes = becomes
        self.topology = replace(
            base, product=becomes[0], versions=becomes[1], settings=(("appendonly", "yes"), ("databases", "32"))
        )
        self.writer = Writer(FakeClient(self.cluster))
        self.cluster.clock.every(0.02, lambda: self.writer.write(self.cluster.clock.now()))
        self.cluster.clock.sleep(1)

    def supervisor(self, transport: FakeTransport, middle: int = 0) -> Watched:
        return Watched(
            self.cluster,
            transport,
            self.topology,
            product=self.becomes[0],
            version=self.becomes[1],
            settings=AT_START,
            middle=middle,
        )

    def run(self, transport: FakeTransport, supervisor: Watched, allowed: tuple[str, ...] = ()) -> Outcome:
        context = RunContext(
            transport, self.cluster.clock, self.cluster.prober(), allowed=allowed, supervisor=supervisor
        )
        return converge(self.topology, context)

    def roll(self, allowed: tuple[str, ...] = ()) -> tuple[Outcome, Watched]:
        transport = self.cluster.transport()
        supervisor = self.supervisor(transport)
        return self.run(transport, supervisor, allowed), supervisor

    def judged(self) -> None:
        """All are new, the cluster is whole, no write is lost, and a second run has nothing to do."""
        for server in self.cluster.servers:
            assert (server.product, server.version, server.settings["databases"]) == (*self.becomes, "32")
        self.cluster.clock.sleep(1)
        transport = self.cluster.transport()
        again = self.run(transport, self.supervisor(transport))
        assert (again.changed, transport.effects) == (False, 0)
        assert [w for w in judge(self.topology, self.cluster) if "keys" not in w] == []
        assert not any(other.peers for other in self.cluster.neighbours.values()), "another process was introduced"
        account = self.writer.check()
        assert len(account.acknowledged) > 100, "too few writes for a statement"
        assert account.lost == ()
