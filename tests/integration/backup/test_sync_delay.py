"""A backup does not wait for replicas that will not come, and leaves the server's delay as it was, however it ends."""

from __future__ import annotations

import resource
import socket
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from tests.kit.engines.releases import NAMES, each_release, releases
from tests.kit.loopback.clusters import client
from tests.kit.loopback.servers import LocalAddresses, Server, Servers
from tests.kit.ports import block
from tests.kit.waiting import wait_for

from shardwright.adapters.resp import RespTransport
from shardwright.adapters.snapshot_stream import SnapshotRefused, SnapshotStream
from shardwright.backups.control.snapshot_request import request_snapshot

pytestmark = [pytest.mark.engine, pytest.mark.independent]
DELAY = "repl-diskless-sync-delay"
DELAYED = "Delay next BGSAVE"
"""What a server logs if it waits."""


class Killed(BaseException):
    pass


class Sender(socket.socket):
    """A connection that calls `before` and `after` around its request for the snapshot."""

    def before(self) -> None:
        pass

    def after(self) -> None:
        pass

    def sendall(self, data: bytes) -> None:
        is_request = b"\r\nSYNC\r\n" in data
        if is_request:
            self.before()
        super().sendall(data)
        if is_request:
            self.after()


def kill() -> None:
    raise Killed


@pytest.fixture(params=["1", pytest.param("4", marks=pytest.mark.long)], ids="{} threads".format)
def server(binary: Path, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Server]:
    settings = {"cluster-enabled": "no", "io-threads": request.param}
    with block(1) as ports, Servers(tmp_path, ports, binary=binary, settings=settings) as servers:
        client(ports[0]).set("saved-key", "value")
        yield servers[0]


@pytest.fixture
def sender(server: Server) -> Iterator[Sender]:
    with Sender() as stream:
        stream.connect(("127.0.0.1", server.port))
        yield stream


def snapshot(server: Server, sender: Sender) -> bytes:
    pieces: list[bytes] = []
    with closing(RespTransport(LocalAddresses())) as transport:
        request_snapshot(SnapshotStream(sender, pieces.append), server.seat, transport, from_disk=False)
    return b"".join(pieces)


def log(server: Server) -> str:
    return (server.directory / "server.log").read_text()


def delay(server: Server) -> str:
    return client(server.port).config_get(DELAY)[DELAY]


@each_release
def test_the_snapshot_begins_at_once(server: Server, sender: Sender) -> None:
    received = snapshot(server, sender)
    assert received.startswith((b"REDIS", b"VALKEY"))
    assert b"saved-key" in received
    assert DELAYED not in log(server)
    assert delay(server) == "5"
    assert not (server.directory / "dump.rdb").exists()


@each_release
def test_a_backup_that_is_killed_with_its_request_leaves_the_delay(server: Server, sender: Sender) -> None:
    sender.after = kill
    with pytest.raises(Killed):
        snapshot(server, sender)
    sender.close()
    wait_for(lambda: "Starting BGSAVE for SYNC" in log(server), "the server has forked")
    assert delay(server) == "5"


@each_release
@pytest.mark.parametrize("seconds", ["2147483647", "700000000", "60"], ids=["held", "unsynced", "chosen"])
def test_another_delay_is_kept(server: Server, sender: Sender, seconds: str) -> None:
    client(server.port).config_set(DELAY, seconds)
    sender.after = kill
    with pytest.raises(Killed):
        snapshot(server, sender)
    wait_for(lambda: DELAYED in log(server), "the server waits")
    assert "Starting BGSAVE" not in log(server)
    assert delay(server) == seconds


@each_release
@pytest.mark.parametrize("right", ["client|reply", "config|set", "config"])
def test_a_user_who_may_not_skip_the_delay_waits(server: Server, sender: Sender, right: str) -> None:
    admin = client(server.port)
    admin.execute_command("ACL", "SETUSER", "backup", "on", "nopass", "+@all", f"-{right}")
    sender.sendall(b"AUTH backup any\r\n")
    assert sender.recv(100) == b"+OK\r\n"

    def end_the_wait() -> None:
        wait_for(lambda: DELAYED in log(server), "the server waits")
        admin.config_set("repl-diskless-sync-max-replicas", 1)

    sender.after = end_the_wait
    assert b"saved-key" in snapshot(server, sender)
    assert delay(server) == "5"


@releases(*NAMES[:2], long=("valkey-8.1", "redis-8.0"))
def test_a_server_that_can_not_fork_gets_its_delay_back(server: Server, sender: Sender) -> None:
    """It may open no more files, so it has no pipe for a child. Redis 8.8 needs none."""
    pid = server.process.pid
    usual = resource.prlimit(pid, resource.RLIMIT_NOFILE)

    def lift_the_limit() -> None:
        wait_for(lambda: "BGSAVE for replication failed" in log(server), "the fork has failed")
        resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)

    sender.before = lambda: resource.prlimit(pid, resource.RLIMIT_NOFILE, (0, usual[1]))
    sender.after = lift_the_limit
    with pytest.raises(SnapshotRefused, match="BGSAVE failed"):
        snapshot(server, sender)
    assert delay(server) == "5"


@each_release
def test_a_transfer_that_breaks_leaves_a_delay_that_was_set_meanwhile(server: Server, sender: Sender) -> None:
    def take(piece: bytes) -> None:
        if piece:
            client(server.port).config_set(DELAY, 0)
            raise OSError("the disk is full")

    with closing(RespTransport(LocalAddresses())) as transport, pytest.raises(OSError, match="full"):
        request_snapshot(SnapshotStream(sender, take), server.seat, transport, from_disk=False)
    assert delay(server) == "0"


@each_release
def test_a_refusal_is_quoted(server: Server, sender: Sender) -> None:
    with block(1) as unused:
        client(server.port).replicaof("127.0.0.1", unused[0])
        with pytest.raises(SnapshotRefused, match="NOMASTERLINK"):
            snapshot(server, sender)
    assert delay(server) == "5"
