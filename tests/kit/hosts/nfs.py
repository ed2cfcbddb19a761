"""An NFS server, and a guest that mounts it as a host of a deployment."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.kit.lab import Lab
from tests.kit.lab.guest import Guest, NfsServer
from tests.kit.lab.guest_connections import GuestConnections
from tests.kit.lab.network import network_of

from shardwright.app.environment import load
from shardwright.platforms.hosts.changes.change_script import BatchResult, batch_script, read_result
from shardwright.platforms.hosts.changes.plan import Stage, changes
from shardwright.platforms.hosts.control.host_access import HostAccess
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.state.host_questions import look_script
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.parse import parse
from shardwright.spec.model import ServiceManager


@dataclass
class Host:
    """The guest as a host of a `cluster.yml`."""

    guest: Guest
    spec: Path

    def __post_init__(self) -> None:
        environment = load(self.spec)
        self.host, self.shell = environment.spec.hosts[0], HostShell(GuestConnections(self.guest))
        self.access = HostAccess(environment.spec, environment.blueprints, self.shell)
        self.blueprint = environment.blueprints.of(self.host)[ServiceManager.DIRECT]
        self.server = self.blueprint.servers[0]

    def apply(self, *stages: Stage) -> BatchResult:
        """Make the changes of these stages that the first server needs before its start."""
        others = tuple(f"/{i.endpoint.port}" for i in self.blueprint.servers[1:])
        files = (self.blueprint.guard, self.server.config)
        found = [
            change
            for change in changes(self.blueprint, HostState()).changes
            if change.stage in stages
            and (change.stage is not Stage.FILES or change.text.endswith(files))
            and not change.text.endswith(others)
        ]
        script = batch_script(found, self.blueprint, "debian", "", lock_wait=0)
        output = self.shell.change(self.host, script, seconds=200)
        return read_result(output.lines, found, output.ok, output.errors)

    def guard(self, verb: str) -> str:
        """What the guard says as root; empty if it agrees."""
        return self.guest.run(None, f"{self.blueprint.guard} {verb} {self.server.endpoint.port}", "", 100)[2]

    def look(self) -> HostState:
        """What a deploy sees of the data."""
        script = look_script([self.blueprint]).replace("gather main", "gather together instances nodes")
        return parse(self.shell.read(self.host, script, seconds=100).lines)


@pytest.fixture
def nfs(lab: Lab) -> Iterator[NfsServer]:
    """An NFS server with a directory for host h1, which belongs to root."""
    network = network_of(lab.home)
    network.up()
    with NfsServer(lab.home / "nfs", network.gateway) as server:
        (server.directory / "h1").mkdir()
        yield server
    shutil.rmtree(server.home)
