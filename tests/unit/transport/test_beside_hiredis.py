"""hiredis changes nothing. It is among the test dependencies, so the other tests of the transport run beside it, too."""

import socket

import redis.utils
from tests.kit.loopback.servers import LocalAddresses

from shardwright.adapters.resp import RespTransport
from shardwright.model.seat import Seat

SEAT = Seat("local:1", "local")


class Tunnel:
    """Has only the methods of a port-forward or an ssh channel, and no `recv_into`."""

    def __init__(self, end):
        self.settimeout, self.recv, self.send = end.settimeout, end.recv, end.send
        self.shutdown, self.close = end.shutdown, end.close


def test_redis_py_finds_hiredis():
    assert redis.utils.HIREDIS_AVAILABLE, "install requirements/ci.txt"


def test_a_server_answers_through_a_tunnel():
    ours, theirs = socket.socketpair()
    transport = RespTransport(LocalAddresses(), connect=lambda *_: Tunnel(ours))
    with ours, theirs:
        theirs.sendall(b"$2\r\n\xc3\xbc\r\n")
        answers = transport.ask({SEAT: [("ECHO", "ü")]}, timeout=10)
        transport.close()
        assert list(answers[SEAT]) == ["ü".encode()]
        assert theirs.recv(100) == b"*2\r\n$4\r\nECHO\r\n$2\r\n\xc3\xbc\r\n"
