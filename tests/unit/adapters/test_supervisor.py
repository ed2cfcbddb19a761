"""The supervisor over ssh of our own: whom it restarts, with which script, and what it says when that fails."""

from __future__ import annotations

import hashlib
import subprocess
from pathlib import Path

import pytest
from tests.kit.fake_cluster.shell import FakeShell

from shardwright.app.environment import Environment
from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.script_output import Output
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.blueprint.model import Instance
from shardwright.platforms.hosts.bootstrap import CHANGE, COMMAND, Root, root_input
from shardwright.platforms.hosts.changes.restarts import last_line_script
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.control.ssh_connections import SshConnections
from shardwright.platforms.hosts.control.supervisor import HostsSupervisor, observe_hosts
from shardwright.ports import Shell
from shardwright.spec.load import load_with_warnings
from shardwright.spec.model import HostSpec, ServiceManager

SPEC = """\
name: tried
engine: {{product: redis, version: "7.0"}}
shards: 3
replicas: 1
spread: none
service_manager: systemd
hosts:
  - {{name: h1, address: 10.0.0.1, ports: [7000, 7001, 7002]}}
  - {{name: h2, address: 10.0.0.2, ports: [7000, 7001, 7002]{where}}}
security: {{password: {{env: PASSWORD}}}}
"""
EXE = "/usr/bin/redis-check-rdb"


def environment_in(directory: Path, where: str = "") -> Environment:
    path = directory / "cluster.yml"
    path.write_text(SPEC.format(where=where), encoding="utf-8")
    return Environment(path, load_with_warnings(path)[0])


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Environment:
    monkeypatch.setenv("PASSWORD", "0123456789abcdef0123456789abcdef")
    return environment_in(tmp_path)


DONE = Output(True, ("did\t0\t", "state"), ())


def hosts(rows: dict[str, list[str]], restarted: Output = DONE) -> FakeShell:
    """Hosts that say this when they are looked at, and that when they are to restart servers."""
    return FakeShell({name: Output(True, tuple(lines), ()) for name, lines in rows.items()}, restarted)


def supervised(environment: Environment, shell: Shell) -> HostsSupervisor:
    """By looks of its own."""
    return HostsSupervisor(shell, observe_hosts(environment.spec, environment.blueprints, shell))


def look(environment: Environment, host: str, *rows: str) -> list[str]:
    """What a host with its files as wanted and one running server says."""
    made = environment.blueprints.of(next(h for h in environment.spec.hosts if h.name == host))[ServiceManager.SYSTEMD]
    instance = made.instances[0]
    files = [
        line
        for file in made.files
        for line in (
            f"path\t{file.path}\tregular file\t{file.mode.lstrip('0')}\t{file.owner}\t{file.group}",
            f"sum\t{hashlib.sha256(file.content.encode()).hexdigest()}\t{file.path}",
        )
    ]
    unit = [f"unit\t{instance.service}\t{word}" for word in ("LoadState=loaded", "ActiveState=active", "MainPID=77")]
    base = ["uid\t0\troot", "init\tsystemd", f"engine\tRedis server v=7.0.15 sha=0\t{EXE}", "available\t4096"]
    return [*base, *files, *unit, f"process\t77\tredis-server\t{instance.data}\t{EXE}\t", *rows, "end"]


def test_a_look_becomes_how_servers_were_started(environment: Environment) -> None:
    name = "h1:7000"
    rows = look(environment, "h1", f"started\t{name}\t{'0' * 64}", f"named\t{name}\tport maxclients")
    supervisor = supervised(environment, hosts({"h1": rows, "h2": look(environment, "h2")}))
    found = {seat.host: start for seat, start in supervisor.started().items()}
    assert (found["h1"].rewritten, found["h2"].rewritten) == (True, False)
    assert found["h1"].named == {"port", "maxclients"}
    assert (found["h1"].pid, found["h1"].memory) == (77, 4096 * 1024)


def test_a_host_that_says_nothing_is_named(environment: Environment) -> None:
    rows = Output(True, tuple(look(environment, "h1")), ())
    shell = FakeShell({"h1": rows, "h2": Output(True, (), ("the disk is on fire",))})
    with pytest.raises(ObservationError) as failed:
        supervised(environment, shell).started()
    assert failed.value.code == "look-failed"
    assert "h2 (10.0.0.2)" in failed.value.message
    assert "the disk is on fire" in failed.value.message


def test_each_host_restarts_its_own_and_a_failure_has_the_hosts_words(environment: Environment) -> None:
    rows = {name: look(environment, name) for name in ("h1", "h2")}
    shell = hosts(rows)
    supervisor = supervised(environment, shell)
    first = next(e for e in supervisor.started() if e.host == "h1")
    assert supervisor.restart([first]) == {}
    assert list(shell.changed_on) == ["h1"]
    script = shell.changed_on["h1"]
    assert "step 0 restart_systemd 960 /var/lib/shardwright/tried/% shardwright-tried@7000.service=1B58" in script
    assert script.index("step 0 ask_guard /opt") < script.index("step 0 restart_systemd 960")
    failing = hosts(rows, Output(False, ("fail\t0\t[start-failed] it ended at once; hint: look",), ()))
    supervisor = supervised(environment, failing)
    supervisor.started()
    assert supervisor.restart([first]) == {first: "[start-failed] it ended at once; hint: look"}


def test_the_look_is_real_shell(environment: Environment, tmp_path: Path) -> None:
    """On this machine, where none of these servers runs."""
    local = environment_in(tmp_path, ', connect: "@local"')
    shell = HostShell(SshConnections())
    far = hosts({"h1": look(environment, "h1")})

    class Mixed(FakeShell):
        def read(self, host: HostSpec, script: str, *, seconds: float) -> Output:
            return (shell if host.name == "h2" else far).read(host, script, seconds=seconds)

    assert {e.host for e in supervised(local, Mixed({})).started()} == {"h1"}


def test_a_script_that_did_not_arrive_whole_is_not_run() -> None:
    host = HostSpec("h1", "127.0.0.1", (7000,), connect="@local")
    shell = HostShell(SshConnections())
    assert "done" in shell.change(host, "echo done", seconds=30).lines
    text = root_input(CHANGE, Root(False), "echo done\n")
    cut = subprocess.run(["sh", "-c", COMMAND], input=text, capture_output=True, text=True)
    assert cut.stdout.splitlines()[-1] == "truncated"
    assert "done" not in cut.stdout.splitlines()


def test_the_last_words_of_a_server_are_the_end_of_its_log(tmp_path: Path) -> None:
    log = tmp_path / "a log"
    log.write_text("1:M * Ready\n1:M # FATAL: no\n>>> 'requirepass secret'\n\n")
    instance = Instance(Seat("h:1", "h"), Endpoint("h", 1, 2), "s", "c", "d", "p", str(log))
    said = subprocess.run(["sh", "-c", last_line_script(instance)], capture_output=True, text=True, check=True)
    assert said.stdout == "1:M # FATAL: no\n"
