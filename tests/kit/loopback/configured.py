"""`Configured`: real servers and Sentinels on loopback, each from a configuration file as a person would write it."""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from click.testing import CliRunner, Result
from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.loopback.servers import bundled_binary
from tests.kit.ports import block
from tests.kit.waiting import wait_for

from shardwright.frontends.cli import main


class Configured:
    """Starts processes on `ports`, and runs shardwright on the environment ``taken`` in `directory`."""

    def __init__(self, directory: Path, binary: Path, ports: Sequence[int]) -> None:
        self.directory, self.binary, self.ports = directory, binary, ports
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.home = directory / "inventories/taken"

    def start(self, port: int, *lines: str, address: str = "127.0.0.1", sentinel: bool = False) -> None:
        """Start a server or a Sentinel. `lines` come last, so they override the port and the address."""
        home = self.directory / str(port)
        home.mkdir(exist_ok=True)
        own = (f"port {port}", f"bind {address}", f"dir {home}", "logfile log")
        quick = () if sentinel else ("repl-diskless-sync-delay 0",)
        (home / "conf").write_text("\n".join((*own, *quick, *lines, "")))
        self.processes[port] = process = subprocess.Popen([self.binary, home / "conf", *["--sentinel"] * sentinel])

        def listens() -> bool:
            assert process.poll() is None, (home / "log").read_text()
            with socket.socket() as probe:
                return probe.connect_ex((address, port)) == 0

        wait_for(listens, f"port {port} is open")

    def stop(self, port: int) -> None:
        """Kill a process."""
        self.processes[port].kill()
        self.processes.pop(port).wait(30)

    def adopt(self, port: int, *options: object, env: Mapping[str, str] | None = None) -> Result:
        """Run ``adopt`` on the process at this port."""
        place = ("--name", "taken", "--directory", self.home.parent, "--force")
        return CliRunner().invoke(main, [*map(str, ("adopt", f"127.0.0.1:{port}", *place, *options))], env=env)

    def run(self, verb: str, *options: str, env: Mapping[str, str] | None = None) -> Result:
        """Run a verb on what ``adopt`` wrote."""
        return CliRunner().invoke(main, [verb, str(self.home), *options], env=env)

    @property
    def text(self) -> str:
        """The ``cluster.yml`` that ``adopt`` wrote."""
        return (self.home / "cluster.yml").read_text()


def at(port: int, host: str = "127.0.0.1", **options: Any) -> Redis:
    """A client that does not try again."""
    return Redis(host, port, socket_timeout=30, decode_responses=True, retry=Retry(NoBackoff(), 0), **options)


def linked(replica: Redis) -> None:
    """Wait until a replica has its copy."""
    wait_for(lambda: replica.info("replication")["master_link_status"] == "up", "the replica is linked", 60)


@contextmanager
def configured(directory: Path, binary: Path | None = None) -> Iterator[Configured]:
    """Reserve ports, and kill all processes at the end."""
    with block() as ports:
        made = Configured(directory, binary or bundled_binary(), ports)
        try:
            yield made
        finally:
            for port in [*made.processes]:
                made.stop(port)
