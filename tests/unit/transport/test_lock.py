"""The lock on the first host, where ssh or sudo does not get there. That it excludes others is in tests/contract."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from shardwright.adapters.ssh import SshTunnels
from shardwright.errors import ObservationError, PlanError
from shardwright.model.report import Severity
from shardwright.platforms.hosts.bootstrap import BEGINS
from shardwright.platforms.hosts.control import lock
from shardwright.spec.model import ClusterSpec, EngineChoice, HostSpec, Product, Ssh


def spec(name: str, *, connect: str = "", port: int = 22) -> ClusterSpec:
    host = HostSpec("h1", "127.0.0.1", (7000,), connect=connect, ssh=Ssh(port=port))
    return ClusterSpec(name, EngineChoice(Product.VALKEY), 3, 1, (host,))


@contextmanager
def closed() -> Iterator[int]:
    """A port at which nobody listens."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port: int = listener.getsockname()[1]
        listener.close()
        yield port


def test_without_ssh_there_is_a_warning_and_no_refusal() -> None:
    with closed() as port:
        unreached = spec("apart", connect="127.0.0.1", port=port)
        tunnels = SshTunnels(unreached)
        held, (warning,) = lock.lock_or_warn(unreached, tunnels)
        tunnels.close()
    assert held is None
    assert (warning.code, warning.severity, warning.subject) == ("no-lock", Severity.WARNING, "h1")
    assert "ssh to h1" in warning.message
    assert "nothing prevents a second deploy" in warning.message
    assert warning.hint


def test_a_lock_whose_host_is_silent_counts_as_lost(monkeypatch: pytest.MonkeyPatch) -> None:
    """The connection stays open and takes the heartbeats, as it does when the network fails."""
    monkeypatch.setattr(lock, "SILENCE_SECONDS", 1)
    ours, hosts = socket.socketpair()
    with ours, hosts:
        hosts.sendall(f"{BEGINS}\nheld\n".encode())
        held = lock.require_lock(lock.HeldLock(ours, ""), "h1", "silent")
        assert held is not None
        assert hosts.recv(1) == b"."
        time.sleep(1.1)
        with pytest.raises(PlanError, match="lock-lost"):
            held.require()


def test_a_sudo_that_wants_a_password_is_told_as_that(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """By a `sudo` and an `id` of the test's own, run as the host would."""
    place = tmp_path / "bin"
    place.mkdir()
    for name, text in (
        ("sudo", "echo 'sudo: a password is required' >&2; exit 1"),
        ("id", '[ "$1" = -u ] && echo 1000 || echo ann'),
    ):
        (place / name).write_text(f"#!/bin/sh\n{text}\n")
        (place / name).chmod(0o755)
    program = lock.lock_program(spec("asked", connect="").hosts[0], "asked")
    monkeypatch.setenv("PATH", f"{place}:/usr/bin:/bin")
    with pytest.raises(ObservationError) as refused:
        lock.require_lock(lock.lock_locally(program), "h1 (127.0.0.1)", "asked")
    assert refused.value.code == "sudo-refused"
    assert "ann may not use sudo without a password or terminal (sudo: a password is required)" in refused.value.message
    assert refused.value.hint == "put into /etc/sudoers.d/shardwright: ann ALL=(root) NOPASSWD: ALL"
