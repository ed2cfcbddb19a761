"""Each field of `cluster.yml` that may change on a running cluster is set, changed, and taken out again: after that, the
servers are as if it had never been there."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.accounting import FakeClient
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.supervisor import FakeSupervisor
from tests.kit.simulations import judge

from shardwright.app.environment import topology_of
from shardwright.app.run_options import CONSENTS
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.modes.cluster.control.run import form_and_verify
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.run_context import RunContext
from shardwright.spec.load import load
from shardwright.spec.schema import PersistenceSection, SpecSection

BASE = "name: back\nengine: valkey\nsecurity: {open: true}\nuser: ''\nhosts:\n" + "".join(
    f"  - {{name: h{n}, address: 10.0.0.{n}, zone: {'abc'[n % 3]}, rack: r{n % 5}}}\n" for n in range(1, 11)
)
CHANGES = {
    "settings": ("{maxmemory-policy: allkeys-lru}", "{maxmemory-policy: volatile-ttl, maxmemory: 1gb}"),
    "settings (aliases)": ("{min-slaves-to-write: 1}", "{min-replicas-max-lag: 5}"),
    "settings (of forming)": ("{cluster-node-timeout: 5000}", "{repl-diskless-sync-delay: 0}"),
    "settings (read at the start)": ("{databases: 32}", "{databases: 20}"),
    "persistence.fsync": ("{fsync: always}", '{fsync: "no"}'),
    "persistence.save": ('{save: ["60 1"]}', "{save: []}"),
    "shards": ("4", "5"),
    "replicas": ("2", "0"),
}
"""Two values for each field, one after the other."""
ONE_WAY = {"name", "mode", "platform", "engine", "port", "bus_offset", "user", "paths", "tls"}
"""A deploy refuses to change them, or to change them back."""
UNHEARD = {"backup", "exporter", "ssh", "transport", "service_manager", "canary", "mounts", "spread"}
"""Running servers are as they were."""
ELSEWHERE = {"haproxy", "hosts", "storage", "security", "users", "kubernetes", "sentinel", "persistence.aof"}
"""Have tests of their own: of growing, of passwords, of users, of pods, of Sentinels, and of the append-only file
on real servers."""


def test_every_field_is_tested() -> None:
    listed = {key.partition(" ")[0] for key in CHANGES} | ONE_WAY | UNHEARD | ELSEWHERE
    sections = SpecSection.model_fields.keys() - {"persistence"}
    assert listed == sections | {f"persistence.{name}" for name in PersistenceSection.model_fields}


class Hosts:
    """Ten servers that hold keys, the files of their hosts, and what earlier files named."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "cluster.yml"
        topology = self.wanted("")
        self.cluster = FakeCluster((*topology.nodes, *topology.spares), settings=lines(topology), gossip="instant")
        self.named: frozenset[str] = frozenset()

    def wanted(self, field: str) -> Topology:
        self.path.write_text(BASE + field, "utf-8")
        return topology_of(load(self.path))

    def deploy(self, field: str = "") -> bool:
        """Whether it changed anything."""
        topology = self.wanted(field)
        files, transport = lines(topology), self.cluster.transport()
        self.named |= files.keys()
        supervisor = Named(self.cluster, transport, product="valkey", version="9.1.2", settings=files)
        supervisor.named = self.named
        context = RunContext(
            transport, self.cluster.clock, self.cluster.prober(), allowed=CONSENTS, supervisor=supervisor
        )
        proof = form_and_verify(topology, context, canary=False)
        assert proof.outcome is not None
        assert proof.report.healthy, proof.report.findings
        assert judge(proof.outcome.topology, self.cluster) == []
        return proof.changed

    def picture(self) -> tuple[object, ...]:
        """How the servers run, how many lead how many slots, and who holds data or knows others."""
        return (
            {server.seat: server.settings for server in self.cluster.servers},
            sorted(server.owned.bit_count() for server in self.cluster.servers),
            sorted(len(server.peers) for server in self.cluster.servers),
        )


class Named(FakeSupervisor):
    """Tells what earlier files named, as hosts do."""

    named: frozenset[str]

    def started(self) -> Mapping[Seat, StartState]:
        """See `ports.Supervisor.started`."""
        return {seat: replace(start, named=self.named) for seat, start in super().started().items()}


def lines(topology: Topology) -> dict[str, str]:
    """The settings in the servers' files."""
    return {**dict(topology.live), **dict(topology.settings)}


@pytest.mark.parametrize("field", CHANGES)
def test_a_change_can_be_undone(tmp_path: Path, field: str) -> None:
    hosts = Hosts(tmp_path)
    hosts.deploy()
    client = FakeClient(hosts.cluster)
    for n in range(50):
        client.set(f"k{n}", str(n))
    hosts.cluster.clock.sleep(1)
    before = hosts.picture()
    section = field.partition(" ")[0].partition(".")[0]
    for value in CHANGES[field]:
        assert hosts.deploy(f"{section}: {value}\n"), f"{value} changes nothing"
    hosts.deploy()
    assert hosts.picture() == before
    assert not hosts.deploy()
    assert [client.get(f"k{n}") for n in range(50)] == [str(n) for n in range(50)]
