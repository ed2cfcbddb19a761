"""Python runs this at its start. It leads each TCP connection of that process through the relay of `distance.py`."""

import _socket
import os

RELAY = ("127.0.0.1", int(os.environ["SHARDWRIGHT_TEST_RELAY"]))


class FarSocket(_socket.socket):
    """The sockets of the standard library and of gevent both derive from this class."""

    __slots__ = ()

    def connect_ex(self, address):
        if (self.family, self.type) != (_socket.AF_INET, _socket.SOCK_STREAM):
            return super().connect_ex(address)
        timeout = super().gettimeout()
        super().settimeout(60)
        try:
            super().connect(RELAY)
            super().sendall(f"{address[0]} {address[1]}\n".encode())
            return super().recv(1)[0]
        finally:
            super().settimeout(timeout)

    def connect(self, address):
        if code := FarSocket.connect_ex(self, address):
            raise OSError(code, os.strerror(code))


_socket.socket = FarSocket
