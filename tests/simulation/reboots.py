"""Fake hosts that reboot while a client writes to their cluster."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.simulations import deploy, judge
from tests.kit.traffic.accounting import FakeClient, Writer

from shardwright.app.executor import execute
from shardwright.app.reboot.resume import Task, earlier_turns
from shardwright.app.reboot.rolling import RollingReboot
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.engines import Version
from shardwright.errors import ApplyError
from shardwright.members.run_context import RunContext
from shardwright.model.reboot import BootState, Note
from shardwright.model.run import Command
from shardwright.modes.cluster.control.maintenance import ClusterMaintenance
from shardwright.modes.cluster.topology import Topology
from shardwright.platforms.hosts.platform import HostsPlatform

LIVE = {"cluster-node-timeout": "2000", "repl-diskless-sync-delay": "0"}
PATCH = Task("patch", patches=True, if_needed=False)
OLD, NEW = "8.1.1", "9.1.2"


class Host:
    """A `Machine`."""

    def __init__(self, scene: Scene, name: str) -> None:
        self.scene, self.name = scene, name
        self.servers = [server for server in scene.cluster.servers if server.seat.host == name]
        self.note: Note | None = None
        self.installed = self.offered = self.servers[0].version
        self.boots = self.patches = 0
        self.asks = self.comes_back = True

    def look(self) -> BootState:
        return BootState(f"{self.name}/{self.boots}", self.note)

    def keep(self, note: Note) -> None:
        self.note = note
        self.scene.effect()

    def forget(self) -> None:
        self.note = None
        self.scene.effect()

    def needs_reboot(self) -> bool:
        return self.asks

    def patch(self, *, resumed: bool) -> None:
        if not (resumed and self.patches):  # a real host knows the result of its command
            self._require_spare()
            self.patches, self.installed = self.patches + 1, self.offered
            self.scene.effect()

    def engine(self) -> tuple[str, Version]:
        return self.servers[0].product, Version.parse(self.installed)

    def reboot(self, boot: str) -> None:
        assert boot == self.look().boot
        self._stop()
        if not self.comes_back:
            raise ApplyError("host-not-back", self.name)
        self.boot()
        self.scene.effect()

    def boot(self) -> None:
        self.boots += 1
        self._start()

    def restart_replaced(self) -> None:
        if self.servers[0].version != self.installed:
            self._stop()
            self._start()

    def _stop(self) -> None:
        self._require_spare()
        for server in self.servers:
            self.scene.cluster.kill(server)
        self.scene.cluster.clock.sleep(5)

    def _start(self) -> None:
        for server in self.servers:
            server.version, server.number = self.installed, Version.parse(self.installed).series
            self.scene.cluster.start(server)
            server.rewriting_until = self.scene.cluster.clock.now() + self.scene.rewrite_seconds

    def _require_spare(self) -> None:
        others = [server for server in self.scene.cluster.servers if server not in self.servers]
        assert self.scene.alone or not any(server.owned for server in self.servers), f"{self.name} has a primary"
        assert all(server.running and (server.owned or server.copying.up) for server in others), "another is not back"
        assert all(server.rewriting_until <= server.clock.now() for server in others), "a copy is not on disk"


class Scene:
    """A cluster under a writer, and its hosts. `kill_at` is the effect on a host after which the run dies."""

    def __init__(self, wanted: Topology, product: str = "valkey", version: str = NEW) -> None:
        self.wanted = replace(wanted, product=product, live=tuple((dict(wanted.live) | LIVE).items()))
        self.cluster = FakeCluster.of(self.wanted, version=version, settings={"appendonly": "yes", **LIVE})
        deploy(self.wanted, self.cluster)
        self.hosts = {name: Host(self, name) for name in sorted({seat.host for seat in wanted.nodes})}
        self.alone = len(wanted.shards[0].members) == 1
        self.effects = self.kill_at = self.rewrite_seconds = 0
        self.failovers: list[str] = []
        self.supervisor: object = None
        self.writer = Writer(FakeClient(self.cluster))
        self.cluster.clock.every(0.1, lambda: self.writer.write(self.cluster.clock.now()))
        self.cluster.clock.sleep(1)

    def effect(self) -> None:
        self.effects += 1
        if self.effects == self.kill_at:
            raise Killed("after an effect on a host")

    def run(self, task: Task = PATCH, allowed: tuple[str, ...] = ()) -> list[str]:
        """A preview, and then the run. Returns the lines of the preview."""
        preview = self.execute(task, allowed, dry=True)
        self.execute(task, allowed, dry=False)
        return preview

    def execute(self, task: Task, allowed: tuple[str, ...] = (), *, dry: bool) -> list[str]:
        session = Session(None, HostsPlatform(), Request(Command.REBOOT, dry, allowed))
        context = RunContext(self.cluster.transport(), self.cluster.clock, supervisor=self.supervisor)
        turns = earlier_turns({name: host.look() for name, host in self.hosts.items()}, task)
        servers = ClusterMaintenance(self.wanted, context)
        servers.settle()
        try:
            execute(session, RollingReboot(self.hosts, task, servers, context, lambda: True, turns))
        finally:
            self.failovers += [step for step in context.record.words if step.startswith("fail over")]
        return session.notes

    def counts(self) -> set[tuple[int, int]]:
        return {(host.patches, host.boots) for host in self.hosts.values()}

    def judged(self) -> None:
        """No write is lost, each zone has a primary, and the notes are gone."""
        self.cluster.clock.sleep(0.05)
        assert [flaw for flaw in judge(self.wanted, self.cluster) if "other keys" not in flaw] == []
        assert set(Counter(server.seat.zone for server in self.cluster.servers if server.owned).values()) == {1}
        assert [host.note for host in self.hosts.values()] == [None] * len(self.hosts)
        account = self.writer.check()
        assert len(account.acknowledged) > 50
        assert account.lost == ()
