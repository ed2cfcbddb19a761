"""The transport over TLS, to servers made of Python's own sockets: whom it talks to, and what it says of the others."""

from __future__ import annotations

import os
import socket
import ssl
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path

import pytest
from tests.kit.loopback.servers import LocalAddresses
from tests.kit.projects.certificates import Authority

from shardwright.adapters.resp import RespTransport
from shardwright.adapters.tls_stream import TlsConnector, TlsRefused
from shardwright.model.certificates import Certificates, Leaf
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.model.wire import Silence
from shardwright.server.certificates import current_time, new_leaf

PASSWORD = "can4ry-of-thirty-two-characters."


@dataclass
class Server:
    """Answers one connection; `heard` is all that came, decrypted where it is encrypted."""

    listener: socket.socket
    context: ssl.SSLContext | None
    says: bytes
    heard: bytearray = field(default_factory=bytearray)

    def run(self) -> None:
        with suppress(OSError):
            raw, _ = self.listener.accept()
            raw.settimeout(5)
            with self.context.wrap_socket(raw, server_side=True) if self.context else raw as stream:
                self.heard += stream.recv(65536)
                stream.sendall(self.says)
                while data := stream.recv(65536):
                    self.heard += data


@contextmanager
def listening(context: ssl.SSLContext | None, says: bytes) -> Iterator[tuple[Seat, Server]]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = Server(listener, context, says)
        thread = threading.Thread(target=server.run)
        thread.start()
        yield Seat(f"local:{listener.getsockname()[1]}", "local"), server
    thread.join(10)


def context_of(cert: Path, key: Path, clients: Path | None = None) -> ssl.SSLContext:
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    made.load_cert_chain(cert, key)
    if clients is not None:
        made.verify_mode = ssl.CERT_REQUIRED
        made.load_verify_locations(clients)
    return made


@pytest.fixture(scope="module")
def contexts(tmp_path_factory: pytest.TempPathFactory) -> tuple[Certificates, dict[str, ssl.SSLContext | None]]:
    """What we trust and show, and servers by what they are."""
    root = tmp_path_factory.mktemp("tls")
    ours, other = Authority(root), Authority(root, "other")
    good = ours.leaf("good", "127.0.0.1")
    signer = Leaf(ours.cert.read_text(), Secret(ours.key.read_text()))
    expired = root / "expired.pem"
    expired.write_text(new_leaf(signer, ("127.0.0.1",), current_time() - timedelta(days=400)).pem)
    servers = {
        "good": context_of(*good),
        "asks for our certificate": context_of(*good, clients=ours.cert),
        "expired": context_of(expired, expired),
        "of another CA": context_of(*other.leaf("foreign", "127.0.0.1")),
        "for another address": context_of(*ours.leaf("elsewhere", "127.0.0.2")),
        "accepts another CA": context_of(*good, clients=other.cert),
        "plain": None,
    }
    return Certificates(ours.cert.read_text(), str(ours.cert), {}, (str(good[0]), str(good[1]))), servers


@pytest.mark.parametrize(
    ("server", "reason", "words"),
    [
        ("good", "", ""),
        ("asks for our certificate", "", ""),
        ("expired", "", ""),
        ("of another CA", "tls-refused", "its certificate is not accepted"),
        ("for another address", "tls-refused", "its certificate is not accepted: IP address mismatch"),
        ("accepts another CA", "tls-refused", "unknown ca"),
        ("plain", "tls-refused", "it does not speak TLS on that port"),
    ],
)
def test_only_servers_of_the_cluster_hear_the_password(
    contexts: tuple[Certificates, dict[str, ssl.SSLContext | None]], server: str, reason: str, words: str
) -> None:
    certificates, servers = contexts
    with listening(servers[server], b"+OK\r\n+PONG\r\n" if servers[server] else b"-ERR what\r\n") as (seat, heard):
        connector = TlsConnector(None, certificates, LocalAddresses())
        transport = RespTransport(LocalAddresses(), Login(Secret(PASSWORD)), connect=connector.open)
        try:
            answer = transport.ask({seat: [("PING",)]}, timeout=5)[seat]
        finally:
            transport.close()
    if not reason:
        assert list(answer) == [b"PONG"]
        assert PASSWORD.encode() in heard.heard
        return
    assert isinstance(answer, Silence)
    assert answer.reason == reason
    assert words in answer.detail
    assert PASSWORD.encode() not in heard.heard


def test_a_server_that_says_nothing_is_given_up_in_time(
    contexts: tuple[Certificates, dict[str, ssl.SSLContext | None]],
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        seat = Seat(f"local:{listener.getsockname()[1]}", "local")
        connector = TlsConnector(None, contexts[0], LocalAddresses())
        transport = RespTransport(LocalAddresses(), connect=connector.open)
        try:
            answer = transport.ask({seat: [("PING",)]}, timeout=0.3)[seat]
        finally:
            transport.close()
    assert isinstance(answer, Silence)
    assert answer.reason == "timed-out"


def test_a_refusal_is_read_though_the_server_has_closed_the_connection(
    contexts: tuple[Certificates, dict[str, ssl.SSLContext | None]],
) -> None:
    certificates, servers = contexts

    def speak(stream: socket.socket) -> None:
        for _ in range(300):
            time.sleep(0.1)  # until it has refused our certificate
            stream.sendall(b"PING\r\n")

    with listening(servers["accepts another CA"], b"") as (seat, _):
        stream = TlsConnector(None, certificates, LocalAddresses()).open(seat, LocalAddresses().endpoint(seat), 5)
        with pytest.raises(TlsRefused, match="unknown ca"):
            speak(stream)
        stream.close()


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has files in memory")
def test_our_key_is_loaded_without_a_temporary_file(contexts, tmp_path, monkeypatch) -> None:
    certificates, servers = contexts
    cert, key = (Path(name).read_text() for name in certificates.client)
    monkeypatch.delattr(os, "memfd_create", raising=False)  # as in the Python of conda-forge
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    connector = TlsConnector(None, replace(certificates, client=Leaf(cert, Secret(key))), LocalAddresses())
    with listening(servers["asks for our certificate"], b"+PONG\r\n") as (seat, _):
        transport = RespTransport(LocalAddresses(), None, connect=connector.open)
        try:
            assert list(transport.ask({seat: [("PING",)]}, timeout=5)[seat]) == [b"PONG"]
        finally:
            transport.close()
