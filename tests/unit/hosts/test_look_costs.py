"""What every run pays for each host, in counts: programs there, and blueprints and logins here."""

from __future__ import annotations

import re
import shlex
import shutil
import socket
import subprocess
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import pytest
from tests.kit.loopback.host_changes import sh
from tests.kit.privileges import OTHER_PROCESSES, OTHER_USERS, needs_root
from tests.unit.hosts.other_users import GID, UID, Host, give, host

from shardwright.app.environment import Environment
from shardwright.app.hosts import hosts_over_ssh
from shardwright.model.auth_state import MEMBER_PREFIX
from shardwright.platforms.hosts.blueprint import host_blueprints
from shardwright.platforms.hosts.bootstrap import BEGINS, Root
from shardwright.platforms.hosts.changes import pending_files
from shardwright.platforms.hosts.control.connections import Finished
from shardwright.platforms.hosts.state.host_questions import look_script, script_text
from shardwright.platforms.hosts.state.parse import parse
from shardwright.spec.model import HostSpec

__all__ = ["host", "sh"]

MARK = "shardwright c here 23090"
MOST_PROGRAMS = 30
"""For a look at one running server. Each costs a host about 2 ms."""


@needs_root(OTHER_USERS)
@needs_root(OTHER_PROCESSES)
@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
def test_a_look_at_a_running_server_starts_few_programs(host: Host) -> None:
    (host.theirs / ".shardwright-node").write_text(f"{MARK}\n")
    (host.base / "look").write_text(look_script([host.blueprint()]))
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=host.theirs, user=UID, group=GID) as server:
        (host.theirs / "pid").write_text(f"{server.pid}\n")
        give(host.theirs / "pid")
        _, output = host.run(f"cd {host.base} && strace -f -z -o trace -e trace=execve,open,openat sh look")
    trace = (host.base / "trace").read_text()
    programs = Counter(re.findall(r'execve\("[^"]*/([^"/]+)"', trace))

    assert parse(output.splitlines()).process(server.pid).mark == MARK
    assert trace.count(f'"{host.theirs}/pid", O_RDONLY') == 1
    assert not programs.keys() & {"setpriv", "su"}, "root reads the mark of its own server"
    if Path("/proc/sys/fs/protected_hardlinks").read_text(encoding="ascii") == "1\n":
        assert '"%h %u"' not in trace, "the kernel rules out foreign hard links"
        # The watcher's number depends on the time that the look takes, and dmesg on the machine's past.
        counted = programs.total() - 2 * programs["sleep"] - 2 * programs["dmesg"]
        assert counted <= MOST_PROGRAMS, programs


@pytest.mark.parametrize(
    ("user", "lists_listeners"),
    [(f"{MEMBER_PREFIX}replica:c.0123", False), (f"{MEMBER_PREFIX}replica", True), ("replica:of:c", True)],
)
def test_listeners_are_listed_only_for_a_host_without_an_identity(
    sh: Path, tmp_path: Path, user: str, lists_listeners: bool
) -> None:
    (tmp_path / "7000.conf").write_text(f"port 7000\nmasteruser {user}\nmasterauth secret\n")
    (tmp_path / "27000.login").write_text("masteruser other\n")
    (tmp_path / "7000.expected").touch()
    words = [sh / "sh", "-c", script_text("member_logins.sh"), "sh", tmp_path, MEMBER_PREFIX]
    with socket.create_server(("127.0.0.1", 0)) as listener:
        ours = f"listener 0100007F:{listener.getsockname()[1]:04X}"
        done = subprocess.run(words, env={"PATH": f"{sh}:/usr/bin:/bin"}, capture_output=True, text=True, check=True)
    lines = done.stdout.splitlines()
    others = {line for line in lines if not line.startswith("listener ")}
    assert others == {f"user {user}", "user other", "note 7000.expected"}
    assert (ours in lines) == lists_listeners


@pytest.mark.parametrize("dropped", ["", "env -u SSH_CONNECTION"])
@pytest.mark.parametrize(("tag", "is_listed"), [("ours", True), ("our", False)])
def test_the_firewall_look_finds_its_table_and_the_login_that_sudo_hides(
    sh: Path, tmp_path: Path, dropped: str, tag: str, is_listed: bool
) -> None:
    programs = tmp_path / "programs"
    programs.mkdir()
    answers = r'tables) printf "table inet ours\ntable ip our\n" ;; table) printf "\ta\tb\n\t\n" ;;'
    (programs / "nft").write_text(f"#!/bin/sh\ncase $2 in {answers} esac\n")
    (programs / "nft").chmod(0o755)
    look = shlex.join(["sh", "-c", script_text("firewall_look.sh"), "firewall", tag, "none", "none", "1", "", "bus"])
    # The `exit` keeps each shell alive as a parent.
    command = f"{dropped} sh -c {shlex.quote(f'{look}; exit')}; exit"
    variables = {"PATH": f"{programs}:{sh}:/usr/bin:/bin", "SSH_CONNECTION": "192.0.2.1 5 192.0.2.2 22"}
    lines = subprocess.check_output([sh / "sh", "-c", command], env=variables, text=True).splitlines()
    assert [line for line in lines if line.startswith("firewall\t")] == [
        "firewall\tnft\t",
        *(["firewall\ttable\t a b"] if is_listed else []),
        "firewall\tssh\t192.0.2.1 5 192.0.2.2 22",
    ]


@dataclass
class CapturedHosts:
    """`Connections` on which every script prints a captured look."""

    sessions: Counter[str] = field(default_factory=Counter)

    def root(self, _host: HostSpec) -> Root:
        return Root()

    def run(self, host: HostSpec, _stdin: Iterable[bytes], _seconds: float) -> Finished:
        self.sessions[host.name] += 1
        look = (Path(__file__).parent / "data" / "running-debian-12.txt").read_text(encoding="utf-8")
        return Finished(0, f"{BEGINS}\n{look}", "")


@pytest.fixture
def verifying(environment: Environment, monkeypatch: pytest.MonkeyPatch):
    """Makes the platform of `verify` for some connections. It can't open others."""
    monkeypatch.delattr(hosts_over_ssh, "SshConnections")
    environment = replace(environment)  # without the blueprints that other tests have built
    return partial(
        hosts_over_ssh.servers_platform, environment, lock=False, restart=False, checks_hosts=True, say=print
    )


def test_verify_checks_hosts_and_guards_over_the_logins_of_the_run(environment: Environment, verifying) -> None:
    connections = CapturedHosts()
    platform = verifying(connections)
    assert all(summary.looked for summary in platform.told())
    platform.try_guards(environment.mode.servers.nodes)
    assert connections.sessions == {host.name: 2 for host in environment.spec.hosts}


def test_an_inspected_host_gets_one_more_blueprint_at_most(verifying, monkeypatch: pytest.MonkeyPatch) -> None:
    built, build = Counter(), host_blueprints.blueprint

    def counting(spec, processes, name, *arguments, **traits):
        built[name] += 1
        return build(spec, processes, name, *arguments, **traits)

    monkeypatch.setattr(host_blueprints, "blueprint", counting)
    verifying(CapturedHosts()).told()
    assert set(built.values()) == {4}, "one for each service manager, and one for what the host turns out to have"


def test_one_thread_at_a_time_renders_questions(verifying, monkeypatch: pytest.MonkeyPatch) -> None:
    """Threads that meet at an empty cache would each fill it."""
    inside, most, of = [], [], host_blueprints.HostBlueprints.of

    def slow(blueprints, host):
        inside.append(host)
        time.sleep(0.02)
        most.append(len(inside))
        inside.remove(host)
        return of(blueprints, host)

    monkeypatch.setattr(host_blueprints.HostBlueprints, "of", slow)
    verifying(CapturedHosts()).told()
    assert max(most) == 1


def test_a_stage_without_changes_parses_no_configuration(blueprint, running, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(pending_files, "_edit_of")
    assert pending_files.awaiting_bus((), blueprint, running) == []
