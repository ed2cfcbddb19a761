"""Starts and stops real servers on loopback for tests.

Not for production: they have no persistence and no service manager. Their ports are below the range that the system
uses for outgoing connections, so no client can occupy a bus port.
"""

from __future__ import annotations

import shutil
import socket
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from types import MappingProxyType

from tests.kit.waiting import wait_for

from shardwright.engines.quoting import quote
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.bundle.lookup import default_bundle, facts_of

BUS_OFFSET = 10_000
ENGINES = Path(__file__).resolve().parents[3] / "build/engines"


@cache
def bundled_binary() -> Path:
    """The server of the default bundle. It is installed once below ``build``.

    Raises:
        ApplyError: there is no bundle for this machine.
    """
    facts = facts_of(default_bundle())
    server = ENGINES / _folder_of(facts) / facts.server
    # Installing again would write there, which the user of `scripts/as-nobody` may not.
    return server if server.exists() else install_engine(default_bundle(), ENGINES)


def _folder_of(facts) -> str:
    return f"{facts.name}-{facts.version}-{facts.content[:8]}"


def install_engine(archive: Path, prefix: Path) -> Path:
    """Install a bundle like a host does.

    Returns:
        The path of the server below `prefix`.
    """
    facts = facts_of(archive)
    target = prefix / _folder_of(facts)
    words = map(str, (archive, facts.sha256, target, prefix / "current"))
    done = subprocess.run(["sh", "-s", *words], input=facts.install_script, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    return target / facts.server


class LocalAddresses:
    """The `ports.Addresses` for servers on loopback. Each listens on the port in the name of its seat.

    Args:
        elsewhere: seats with other addresses.
    """

    def __init__(self, elsewhere: Mapping[Seat, Endpoint] = MappingProxyType({})) -> None:
        self._elsewhere = elsewhere

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Addresses.endpoint`."""
        port = int(seat.name.rpartition(":")[2])
        return self._elsewhere.get(seat) or Endpoint("127.0.0.1", port, port + BUS_OFFSET)


@dataclass
class Server:
    """One server process.

    Attributes:
        settings: more settings for its configuration.
        launcher: a program with arguments that starts the server by replacing itself with it.
    """

    port: int
    directory: Path
    binary: Path
    settings: Mapping[str, str] = field(default_factory=dict)
    password: str | None = None
    process: subprocess.Popen[bytes] | None = None
    launcher: Sequence[str] = ()

    def __post_init__(self) -> None:
        self.seat = Seat(f"local:{self.port}", "local")
        """The seat of the server. Tests replace it with the one in their topology."""

    @property
    def endpoint(self) -> Endpoint:
        """The address on which the server listens."""
        return LocalAddresses().endpoint(self.seat)

    def start(self) -> None:
        """Start the process, and wait until its client port answers.

        Raises:
            TimeoutError: it did not answer within 10 s. The message has the end of its log.
        """
        self.directory.mkdir(parents=True, exist_ok=True)
        log = self.directory / "server.log"
        with log.open("ab") as out:
            command = [*self.launcher, str(self.binary), "-"]
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=out, stderr=out, cwd=self.directory)
        assert self.process.stdin is not None
        with suppress(BrokenPipeError), self.process.stdin as lines:
            lines.write(self._configuration().encode())
        deadline = time.monotonic() + 10
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                break
            try:
                with socket.create_connection(("127.0.0.1", self.port), 0.2):
                    return
            except OSError:
                time.sleep(0.01)
        raise TimeoutError(f"port {self.port} did not answer:\n{log.read_text(errors='replace')[-2000:]}")

    def _configuration(self) -> str:
        """The configuration for standard input. On the command line, Valkey before 9 accepts no value with a quote."""
        wanted = {
            "port": str(self.port),
            "bind": "127.0.0.1",
            "cluster-enabled": "yes",
            "cluster-config-file": "nodes.conf",
            "dir": str(self.directory),
            "save": "",
            "appendonly": "no",
            "daemonize": "no",
            **self.settings,
        }
        if self.password is not None:
            wanted |= {"requirepass": self.password, "masterauth": self.password}
        return "".join(f"{name} {quote(value)}\n" for name, value in wanted.items())

    def kill(self) -> None:
        """Kill the process like `kill -9`."""
        if self.process is not None:
            self.process.kill()
            self.process.wait(10)
            self.process = None

    def stop(self) -> None:
        """Stop the process, and wait for at most 10 s."""
        if self.process is not None:
            self.process.terminate()
            self.process.wait(10)
            self.process = None


def delete_while_running(directory: Path) -> None:
    """Delete the directory of a running server, which may write a file there at the same moment."""

    def deleted() -> bool:
        shutil.rmtree(directory, ignore_errors=True)
        return not directory.exists()

    wait_for(deleted, f"{directory} is deleted")


class Servers:
    """Several servers on different ports, which start and stop together.

    Args:
        directory: each server gets a subdirectory, named after its port.
        ports: the client ports. The bus ports are 10,000 higher.
        binary: the server program; None for the bundled engine.
    """

    def __init__(
        self,
        directory: Path,
        ports: Sequence[int],
        *,
        binary: Path | None = None,
        settings: Mapping[str, str] | None = None,
        password: str | None = None,
    ) -> None:
        chosen = binary or bundled_binary()
        self.servers = [Server(p, directory / str(p), chosen, dict(settings or {}), password) for p in ports]

    def __enter__(self) -> Servers:
        for server in self.servers:
            server.start()
        return self

    def __exit__(self, *_: object) -> None:
        for server in self.servers:
            server.kill()
        for server in self.servers:
            shutil.rmtree(server.directory, ignore_errors=True)

    def __getitem__(self, index: int) -> Server:
        return self.servers[index]

    def __len__(self) -> int:
        return len(self.servers)
