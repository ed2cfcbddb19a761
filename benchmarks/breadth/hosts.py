"""Where the servers of a deployment run: on hosts of the test lab, or on this machine."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from benchmarks.common import BenchmarkError
from benchmarks.deploy.deployers import PORT, plain_inventory
from tests.kit.lab import Lab
from tests.kit.ports import block
from tests.kit.processes import kill_working_in, working_in
from tests.kit.waiting import wait_for


class LabHosts:
    """Hosts with systemd and sshd, in three zones. Each gets one server.

    Attributes:
        addresses: those of the servers.
        fields: the part of cluster.yml that describes the hosts.
        plain_inventory: the same hosts, for pyinfra without shardwright.
    """

    def __init__(self, lab: Lab, count: int) -> None:
        self._lab, hosts = lab, lab.fresh(count)
        self.addresses = [(host.address, PORT) for host in hosts]
        first = hosts[0]
        self.fields: dict[str, Any] = {
            "spread": "zone",
            "ssh": {"user": first.ssh_user, "key": str(first.ssh_key), "known_hosts": str(first.known_hosts)},
            "hosts": [{"name": host.name, "address": host.address, "zone": host.zone} for host in hosts],
        }
        self.plain_inventory = plain_inventory(hosts)

    def wipe(self) -> None:
        """Make them as if newly installed."""
        self._lab.fresh(len(self.addresses))


class Loopback:
    """All servers on this machine, without root and systemd. For the attributes, see `LabHosts`."""

    plain_inventory = 'hosts = ["@local"]\n'

    def __init__(self, base: Path, ports: range) -> None:
        self._base = base
        self.addresses = [("127.0.0.1", port) for port in ports]
        self.fields: dict[str, Any] = {
            "spread": "none",
            "ssh": {"sudo": False},
            "hosts": [{"name": "here", "address": "127.0.0.1", "connect": "@local", "ports": [*ports]}],
            "service_manager": "direct",
            "user": "",
            "paths": {"base": str(base)},
        }

    def wipe(self) -> None:
        """End the servers and their guards, and delete their files."""

        def have_ended() -> bool:
            kill_working_in(self._base)  # again and again: a guard may just have started its server
            return not working_in(self._base)

        wait_for(have_ended, "the servers have ended")
        shutil.rmtree(self._base, ignore_errors=True)


@contextmanager
def in_lab(count: int) -> Iterator[LabHosts]:
    """Raises `BenchmarkError` if no lab can run on this machine."""
    if reason := Lab.available():
        raise BenchmarkError(f"{reason}; to do without, add --loopback")
    lab = Lab.of_this_run("breadth")
    try:
        yield LabHosts(lab, count)
    finally:
        lab.down()


@contextmanager
def on_loopback(count: int, directory: Path) -> Iterator[Loopback]:
    """The servers keep their files below `directory`."""
    with block(count) as ports:
        hosts = Loopback(directory / "base", ports)
        try:
            yield hosts
        finally:
            hosts.wipe()
