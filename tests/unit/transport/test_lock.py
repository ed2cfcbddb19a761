"""The rules of the lock on hosts. Each host is a real shell with a /run of its own. Real sshd: test_login_lab.py."""

import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import combinations

import pytest

from shardwright.errors import ObservationError, PlanError
from shardwright.model.report import Severity
from shardwright.platforms.hosts.bootstrap import BEGINS, COMMAND, Root
from shardwright.platforms.hosts.control import lock
from shardwright.platforms.hosts.control.lock import ClusterLock
from shardwright.platforms.hosts.control.ssh_connections import SshConnections
from shardwright.spec.model import ClusterSpec, EngineChoice, HostSpec, Product, Ssh


def spec(*numbers, port=None):
    hosts = tuple(HostSpec(f"h{n}", f"127.0.0.{n}", (7000,), ssh=Ssh(port=port)) for n in numbers)
    return ClusterSpec("cache", EngineChoice(Product.VALKEY), 3, 1, hosts)


class Hosts:
    """`Connections` to the hosts in `reached`. A fake `id` makes the lock use $XDG_RUNTIME_DIR."""

    def __init__(self, directory, reached, *, sudo=False, one_machine=False):
        self.directory, self.reached, self.sudo, self.one_machine = directory, reached, sudo, one_machine
        self.streams = {}

    def root(self, host):
        return Root(self.sudo)

    def stream(self, host, seconds):
        if int(host.name[1:]) not in self.reached:
            raise ObservationError("host-unreachable", f"{host.name}: no route")
        run = self.directory / ("h1" if self.one_machine else host.name)
        run.mkdir(exist_ok=True)
        ours, theirs = socket.socketpair()
        with theirs:
            variables = {"PATH": f"{self.directory}:/usr/bin:/bin", "XDG_RUNTIME_DIR": str(run)}
            process = subprocess.Popen(["sh", "-c", COMMAND], stdin=theirs, stdout=theirs, env=variables)
        ours.settimeout(seconds)
        self.streams[host.name] = ours, process
        return ours

    def cut(self, name):
        stream, process = self.streams[name]
        if stream.fileno() >= 0:
            stream.shutdown(socket.SHUT_RDWR)
        process.wait(30)


@pytest.fixture
def runs(tmp_path, monkeypatch):
    """Makes the lock of a run, and its hosts."""
    monkeypatch.setattr(lock, "_TRIES", 1)
    monkeypatch.setattr(lock, "HEARTBEAT_SECONDS", 0.05)
    for name, text in (("id", "echo 1000"), ("sudo", "echo 'sudo: a password is required' >&2; exit 1")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    with ExitStack() as end:

        def run(cluster, reached=range(99), **options):
            hosts = Hosts(tmp_path, reached, **options)
            taken = ClusterLock(cluster, hosts)
            end.callback(lambda: [hosts.cut(name) for name in hosts.streams])
            end.callback(taken.release)
            return taken, hosts

        yield run


@pytest.mark.parametrize("reached", [*combinations((2, 3, 9), 2), (2, 3, 9)])
def test_runs_that_reach_a_majority_exclude_each_other_in_any_order_of_hosts(runs, reached):
    first, _ = runs(spec(2, 3, 9, 10, 11), reached)
    assert first.take() == ()
    for others in combinations((2, 3, 9), 2):
        second, _ = runs(spec(11, 10, 9, 3, 2), (*others, 10, 11))
        with pytest.raises(PlanError, match="another deploy or apply of cache is running"):
            second.take()
    first.require()


def test_the_three_lowest_addresses_are_locked_with_a_flock_that_names_its_owner(runs, tmp_path):
    file = tmp_path / "h3" / "shardwright-deploy-cache.lock"
    first, hosts = runs(spec(5, 1, 2, 3, 4))
    first.take()
    assert sorted(hosts.streams) == ["h1", "h2", "h3"]
    assert subprocess.run(["flock", "-n", file, "true"], check=False).returncode == 1
    assert ", pid " in file.read_text().splitlines()[0]
    for name in hosts.streams:
        hosts.cut(name)
    holder = ["flock", file, "sh", "-c", f"echo ann >{file}; echo held; cat"]
    with subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        other.stdout.readline()
        with pytest.raises(PlanError, match=r"h3 \(127.0.0.3\): .* is running: ann"):
            runs(spec(5, 1, 2, 3, 4))[0].take()


def test_one_of_two_runs_that_start_together_gets_the_lock(runs, monkeypatch):
    monkeypatch.setattr(lock, "_TRIES", 3)

    def take(taken):
        try:
            return taken.take()
        except PlanError as error:
            return error.code

    with ThreadPoolExecutor() as pool:
        assert set(pool.map(take, [runs(spec(1, 2, 3))[0], runs(spec(3, 2, 1))[0]])) == {(), "locked"}


def test_a_minority_is_a_warning_and_still_excludes_runs_that_reach_it(runs):
    (warning,) = runs(spec(1, 2, 3), [3])[0].take()
    assert warning.code == "lock-elsewhere"
    assert "the lock is only on h3 (ssh to h1: no route; ssh to h2: no route)" in warning.message
    with pytest.raises(PlanError, match="h3"):
        runs(spec(1, 2, 3))[0].take()


def test_hosts_that_are_one_machine_do_not_exclude_each_other(runs):
    assert runs(spec(1, 2, 3), one_machine=True)[0].take() == ()


def test_the_lock_is_lost_with_its_majority(runs):
    taken, hosts = runs(spec(1, 2, 3))
    taken.take()
    hosts.cut("h1")
    time.sleep(0.2)
    taken.require()
    hosts.cut("h3")
    with pytest.raises(PlanError, match="lock-lost"):  # noqa: PT012 - the heartbeat notices it in its own thread
        for _ in range(600):
            taken.require()
            time.sleep(0.05)


def test_without_ssh_there_is_a_warning_and_no_refusal():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        (warning,) = ClusterLock(spec(1, port=closed.getsockname()[1]), SshConnections()).take()
    assert (warning.code, warning.severity, warning.subject) == ("no-lock", Severity.WARNING, "h1")
    assert "ssh to h1" in warning.message
    assert "nothing prevents a second deploy" in warning.message
    assert warning.hint


def test_a_sudo_that_wants_a_password_is_quoted(runs):
    (warning,) = runs(spec(1), sudo=True)[0].take()
    assert warning.code == "no-lock"
    assert "sudo is refused (sudo: a password is required)" in warning.message


@pytest.mark.parametrize(("answer", "code"), [("lock\theld\n", "lock-lost"), ("", "lock-failed")])
def test_a_silent_host_ends_the_run(answer, code, monkeypatch):
    """The connection stays open and takes the heartbeats, as it does when the network fails."""
    monkeypatch.setattr(lock, "SILENCE_SECONDS", 0.2)
    ours, theirs = socket.socketpair()
    ours.settimeout(0.2)
    hosts = Hosts(None, [1])
    hosts.stream = lambda host, seconds: ours
    with ours, theirs:
        theirs.sendall(f"{BEGINS}\n{answer}".encode())
        taken = ClusterLock(spec(1), hosts)
        with pytest.raises((PlanError, ObservationError), match=code):  # noqa: PT012
            taken.take()
            time.sleep(0.3)
            taken.require()
