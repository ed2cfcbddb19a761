"""`Hosts`: the programs and configuration files around fake servers. They outlast runs."""

from __future__ import annotations

import shlex
from collections import defaultdict
from functools import cache

from tests.kit.fake_cluster.admin import digest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.replication import ENDLESS, close_all
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_cluster.settings import defaults, is_unusable, shown

from shardwright.app.environment import Environment
from shardwright.model.reboot import Note
from shardwright.model.seat import Seat


class Hosts:
    """Bare hosts. A process starts only from its file, with its host's program. Subclasses start, stop and kill it.

    Attributes:
        files: the text of each server's configuration file.
        started_with: that text at its last start.
        named: the directives that its files have had since.
        programs: product and version, by host.
        boots: how often each host has rebooted.
        notes: what `reboot` keeps on the hosts.
    """

    def __init__(self, clock: VirtualClock, processes: dict) -> None:
        self.clock, self.processes, self.prober = clock, processes, None
        self.files: dict[Seat, str] = {}
        self.started_with: dict[Seat, str] = {}
        self.named: dict[Seat, set[str]] = defaultdict(set)
        self.programs: dict[str, tuple[str, str]] = {}
        self.boots = dict.fromkeys(sorted(seat.host for seat in processes), 0)
        self.notes: dict[str, Note] = {}

    def processes_on(self, host: str) -> list:
        return [process for seat, process in self.processes.items() if seat.host == host]

    def write(self, seat: Seat, text: str) -> None:
        self.files[seat] = text
        self.named[seat] |= directives(text).keys()

    def can_start(self, seat: Seat) -> bool:
        return seat in self.files and not any(is_unusable(*line) for line in directives(self.files[seat]).items())

    def note_start(self, seat: Seat) -> None:
        self.started_with[seat] = self.files[seat]
        self.named[seat] = set(directives(self.files[seat]))

    def restart(self, processes: list, seconds: float) -> None:
        """End these processes, and start them again after so many seconds."""
        for process in processes:
            self.stop(process)
        self.clock.sleep(seconds)
        for process in processes:
            self.start(process)


class FakeHosts(Hosts):
    """Those of a cluster."""

    def __init__(self, environment: Environment, seed: int) -> None:
        seats = (*environment.servers.nodes, *environment.servers.spares)
        self.cluster = FakeCluster(seats, seed=seed)
        for server in self.cluster.servers:
            self.cluster.move(server, environment.addresses.endpoint(server.seat))
            self.cluster.kill(server)
        super().__init__(self.cluster.clock, {server.seat: server for server in self.cluster.servers})
        self.kill = self.stop = self.cluster.kill
        self.prober = self.cluster.prober()

    def start(self, server: FakeServer) -> None:
        """Start a server that does not run, if its file lets it."""
        seat = server.seat
        if server.running or not self.can_start(seat):
            return
        text = self.files[seat]
        server.product, server.version = self.programs[seat.host]
        server.number = tuple(int(part) for part in server.version.split(".")[:2])
        server.config_file = settings_in(text, server.product)
        close_all(server)  # after a power cut, the new kernel resets the old connections
        self.cluster.start(server)
        # Of all that the guard does, only this is played.
        if not server.myself.replica and not server.owned and not len(server.store):
            server.settings["repl-diskless-sync-delay"] = ENDLESS
        server.passwords = dict.fromkeys(sorted(passwords_in(text)))
        self.note_start(seat)


def settings_in(text: str, product: str) -> dict[str, str]:
    """The settings of a server that starts from this file."""
    return {**defaults(product), "locale-collate": "", "tcp-backlog": "511", **directives(text)}


def passwords_in(text: str) -> set[str]:
    """The hashes of the passwords that it accepts."""
    lines = directives(text)
    if lines.get("user", "").startswith("default "):  # fake servers have no other user
        return {rule[1:] for rule in lines["user"].split() if rule.startswith("#")}
    return {digest(lines["requirepass"])} if "requirepass" in lines else set()


@cache
def directives(text: str) -> dict[str, str]:
    """The values in a configuration file, as a server shows them."""
    lines = (shlex.split(line) for line in text.splitlines() if line[:1].isalpha())
    return {name: shown(name, " ".join(words)) for name, *words in lines}
