"""`Machine`: real servers and Sentinels on loopback, without any platform."""

from __future__ import annotations

import shutil
import socket
import subprocess
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path

from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import MasterNotFoundError, Sentinel
from tests.kit.ports import block
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.app.environment import Environment
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.login import Login
from shardwright.model.process import SERVER, Home, Process, beside
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.ports import Transport
from shardwright.rendering import render
from shardwright.server.start_lines import start_lines
from shardwright.spec.load import loads

FAILOVER_LIMIT = 45
"""Seconds for a failover: sometimes the first election of a Sentinel fails."""
PASSWORD = "correct horse 'battery' staple"
NEXT = 'another "one" of four words'
WORDS = {name: f"the password of {name}" for name in ("admin", "copy", "watch", "shop")}
"""More passwords, by the names of their variables."""
SPEC = """\
name: ha
mode: sentinel
engine: {{product: {product}}}
spread: none
hosts: [{{name: here, address: {address}, connect: "@local", ports: {ports}}}]
security: {security}
{more}
"""
OPTIONS = "sentinel: {primary_name: cache, down_after: 2, failover_timeout: 5}"


@cache
def _environment(directory: Path, text: str, leaving: tuple[int, ...], identity: str) -> Environment:
    spec, _ = loads(text, env={"PASSWORD": PASSWORD, "NEXT": NEXT, **WORDS})
    spec = replace(spec, security=replace(spec.security, identity=identity))
    if leaving:  # a cluster.yml can't have two hosts with one address
        spec = replace(spec, hosts=(*spec.hosts, replace(spec.hosts[0], name="old", ports=leaving, leaving=True)))
    return Environment(directory / "cluster.yml", spec)


@dataclass
class Running:
    """A running process, with the binary and the configuration that it was started with."""

    process: subprocess.Popen[bytes]
    binary: Path
    text: str


class Machine:
    """Runs the processes of each seat, and restarts them as their `ports.Supervisor`.

    Processes may rewrite their files.

    You can change `binary`, `address`, `ports`, `security`, `leaving` (ports of a host that leaves) and `more`
    (further lines of `cluster.yml`). The next start uses the new values. The test itself logs in with `user` and
    `password`. `wrap` gets each transport of a run.
    """

    def __init__(self, directory: Path, binary: Path, ports: Collection[int], more: str = OPTIONS) -> None:
        self.directory, self.binary, self.ports, self.more = directory, binary, [*ports], more
        self.security, self.password = "{password: {env: PASSWORD}}", PASSWORD
        self.address, self.user = "127.0.0.1", "default"
        self.leaving: tuple[int, ...] = ()
        self.identity = ""  # as a deployment on Kubernetes has one
        self.wrap: Callable[[Transport], Transport] = lambda transport: transport
        self.running: dict[int, Running] = {}

    @property
    def environment(self) -> Environment:
        """The environment with the current `cluster.yml`."""
        product = self.binary.name.partition("-")[0]
        text = SPEC.format(
            product=product,
            address=self.address,
            ports=self.ports,
            security=self.security,
            more=self.more,
        )
        return _environment(self.directory, text, self.leaving, self.identity)

    def start(self, ports: Collection[int] = ()) -> None:
        """Start all processes that do not run, or only those with these ports, and wait until they listen."""
        for seat, process in self._all().items():
            port = self._port(seat)
            if port not in self.running and (port in ports or not ports):
                self._start(seat, process)
        for port in self.running:
            wait_for(partial(self._listens, port), limit=FAILOVER_LIMIT)

    def _listens(self, port: int) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((self.address, port)) == 0

    def kill(self, port: int) -> None:
        """Kill a process like `kill -9`."""
        ended = self.running.pop(port).process
        ended.kill()
        ended.wait(10)

    def started(self) -> Mapping[Seat, StartState]:
        """See `ports.Supervisor.started`."""
        found = {}
        for seat, process in self._all().items():
            if (running := self.running.get(self._port(seat))) is not None:
                text = self._text(seat, process)
                replaced, rewritten = running.binary != self.binary, running.text != text
                pid = running.process.pid
                found[seat] = StartState(pid, replaced=replaced, rewritten=rewritten, lines=start_lines(text))
        return found

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.restart`."""
        for seat in nodes:
            ended = self.running.pop(self._port(seat)).process
            ended.terminate()
            ended.wait(30)
            self._start(seat, self._all()[seat])
        return {}

    def stop(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.stop`."""
        for seat in nodes:
            self.kill(self._port(seat))
        return {}

    def last_words(self, node: Seat) -> str:
        """See `ports.Supervisor.last_words`."""
        log = self.directory / str(self._port(node)) / "log"
        return log.read_text(errors="replace").strip().rpartition("\n")[2]

    def retire_files(self, nodes) -> dict:
        """The files stay: only lives judge what a cache loads."""
        return {}

    def withdraw(self, nodes) -> None:
        """Nothing stands between these servers and their clients."""

    def free_space(self, node: Seat) -> int | None:
        """See `ports.Supervisor.free_space`."""
        return shutil.disk_usage(self.directory / str(self._port(node))).free

    @contextmanager
    def context(self, allowed: Collection[str] = ()) -> Iterator[RunContext]:
        """The context of one run."""
        environment = self.environment
        security = environment.spec.security

        def connect(login: Login | None) -> Transport:
            return self.wrap(RespTransport(environment.addresses, login))

        with closing(connect(security.login)) as main:
            rotation = Rotation(security, main, connect)
            yield RunContext(main, RealClock(), security=security, supervisor=self, allowed=allowed, rotation=rotation)

    def planned(self) -> str:
        """The steps that a deploy would do, one on each line."""
        with self.context() as context:
            return "\n".join(map(str, self.environment.mode.preview_plan(context).made.steps))

    def deploy(self, primary: str = "", allowed: Collection[str] = ()) -> Mapping[str, str]:
        """Deploy.

        Returns the severity of each finding by its code, and under "changed" and "steps" what the run did.
        """
        mode = self.environment.mode
        mode = mode.with_primary(primary) if primary else mode
        with self.context(allowed) as context:
            proof = mode.deploy(context, extra_findings=(), saved_plan=None)
        assert proof.report.healthy, proof.report.findings
        codes = {finding.code: str(finding.severity) for finding in proof.report.findings}
        return codes | {"changed": str(proof.changed), "steps": "\n".join(proof.steps)}

    def at(self, port: int) -> Redis:
        """A plain redis-py client for one server or Sentinel."""
        return Redis(
            self.address, port, username=self.user, password=self.password, socket_timeout=5, decode_responses=True
        )

    @property
    def sentinel_ports(self) -> list[int]:
        """The ports of the Sentinels."""
        return [port for port in self.running if port - 20_000 in self.ports]

    def primary(self) -> int:
        """The port of the server that the Sentinels name as the primary; 0 while they consider it down."""
        given = {"username": self.user, "password": self.password, "socket_timeout": 2, "retry": Retry(NoBackoff(), 0)}
        client = Sentinel([(self.address, port) for port in self.sentinel_ports], sentinel_kwargs=given, **given)
        try:
            return int(client.discover_master("cache")[1])
        except MasterNotFoundError:
            return 0

    def _all(self) -> dict[Seat, Process]:
        return {
            seat if process.name == SERVER else beside(seat, process.name): process
            for seat, processes in self.environment.mode.processes.items()
            for process in processes
        }

    def _port(self, seat: Seat) -> int:
        return self.environment.addresses.endpoint(seat).port

    def _text(self, seat: Seat, process: Process) -> str:
        port = self._port(seat)
        home = f"{self.directory}/{port}"
        where = Home(
            seat.name,
            self.environment.addresses.endpoint(seat).host,
            {"client": port},
            home,
            f"{home}/pid",
            f"{home}/log",
            notify=False,
        )
        return process.files[0].render(where)

    def _start(self, seat: Seat, process: Process) -> None:
        """Start a process. The script of hosts keeps the lines that the process wrote to its file itself."""
        port, text = self._port(seat), self._text(seat, process)
        file = self.directory / str(port) / "started.conf"
        file.parent.mkdir(exist_ok=True)
        file.with_name("deployed.conf").write_text(text, encoding="utf-8")
        functions = render("sh/durable.sh", {}) + render("sh/copy_configuration.sh", {})
        script = f'data=. conf=deployed.conf\n{functions}\ncopy_configuration "$*"'
        subprocess.run(["sh", "-c", script, "sh", *process.keeps], cwd=file.parent, check=True)
        command = [str(self.binary), str(file), *process.arguments]
        self.running[port] = Running(subprocess.Popen(command, stdout=subprocess.DEVNULL), self.binary, text)


@contextmanager
def machine_in(directory: Path, binary: Path) -> Iterator[Machine]:
    """A machine for three servers, with free ports for two more. Kills its processes at the end."""
    with block(5) as ports:
        made = Machine(directory, binary, ports[:3])
        try:
            yield made
        finally:
            for port in [*made.running]:
                made.kill(port)
