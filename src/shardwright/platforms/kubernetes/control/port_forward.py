"""`PodStreams`: connects to servers in pods through the API server, like `kubectl port-forward`.

Each connection is a WebSocket to the API server, and the kubelet connects it to the port in the pod. Every message
starts with a channel number: 0 for data, 1 for errors. The first message of each channel has the port number.

A command in a pod uses the same protocol, without port numbers. Its output is channel 1.
"""

from __future__ import annotations

import errno
import os
import re
import socket
import ssl
import struct
from base64 import b64encode
from collections.abc import Sequence
from contextlib import closing
from typing import cast
from urllib.parse import urlencode, urlsplit

from shardwright.model.endpoint import Endpoint
from shardwright.model.process import SERVER, seat_name
from shardwright.model.seat import Seat
from shardwright.platforms.kubernetes.control.api import Api
from shardwright.platforms.kubernetes.control.connection import ApiConnection
from shardwright.platforms.kubernetes.control.kubeconfig import Login

_DATA, _ERROR = 0, 1
_OUTPUT = 1
_CLOSE, _PING, _PONG, _BINARY = 8, 9, 10, 2
_MESSAGE = re.compile(r'"message":"((?:[^"\\]|\\.)*)')
_LONGEST_HEAD = 16_384
_PIECE = 65_536


class PodStreams:
    """Connects to pods by name. The API server knows which node a pod is on."""

    def __init__(self, api: Api) -> None:
        self._api = api

    def connect(self, seat: Seat, endpoint: Endpoint, timeout: float) -> socket.socket:
        """Connect to the server at `seat`.

        Raises:
            OSError: the connection failed. The text says why.
        """
        path = f"{self._api.path('Pod', seat_name(seat), 'portforward')}?ports={endpoint.port}"
        return cast(socket.socket, ForwardedPort(*self._open(path, timeout)))

    def output(self, pod: str, command: Sequence[str], timeout: float) -> bytes:
        """Run a command in the container of a server, like `kubectl exec`. Returns the first line that it prints.

        Raises:
            OSError: the connection failed. The text says why.
        """
        query = urlencode({"container": SERVER, "stdout": "true", "command": command}, doseq=True)
        said = b""
        with closing(_Output(*self._open(f"{self._api.path('Pod', pod, 'exec')}?{query}", timeout))) as stream:
            while b"\n" not in said and len(said) < _PIECE and (piece := stream.recv(_PIECE)):
                said += piece
        return said.partition(b"\n")[0]

    def _open(self, path: str, timeout: float) -> tuple[socket.socket, bytes]:
        login = self._api.login
        try:
            return self._open_as(login, path, timeout)
        except PermissionError:
            self._api.log_in_again(login)
            return self._open_as(self._api.login, path, timeout)

    def _open_as(self, login: Login, path: str, timeout: float) -> tuple[socket.socket, bytes]:
        connection = ApiConnection(login, timeout)
        connection.connect()
        stream: socket.socket = connection.sock
        try:
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return stream, _upgrade(stream, login.path + path, urlsplit(login.server).netloc, login.headers)
        except BaseException:
            stream.close()
            raise


class ForwardedPort:
    """One port of a pod, with the methods of a socket. `begun` is data that was already received."""

    def __init__(self, stream: socket.socket, begun: bytes = b"") -> None:
        self._stream, self._raw = stream, bytearray(begun)
        self._data = bytearray()
        self._opened: set[int] = set()
        self._ended = False

    def settimeout(self, value: float | None) -> None:
        """Set the time limit in seconds for one read or write; 0 for no waiting at all."""
        self._stream.settimeout(value)

    def recv(self, count: int) -> bytes:
        """Receive at most `count` bytes. Returns no bytes at the end of the stream.

        Raises:
            OSError: the port in the pod can't be reached, or the read timed out.
        """
        while not self._data and not self._ended:
            if not self._take_message():
                self._fill()
        found = bytes(self._data[:count])
        del self._data[:count]
        return found

    def send(self, data: memoryview | bytes) -> int:
        """Send a part of `data`. Returns the number of bytes sent."""
        piece = bytes(data[:_PIECE])
        self._message(_BINARY, bytes([_DATA]) + piece)
        return len(piece)

    def sendall(self, data: memoryview | bytes) -> None:
        """Send all of `data`."""
        left = memoryview(data)
        while left:
            left = left[self.send(left) :]

    def shutdown(self, how: int) -> None:
        """Does nothing: a forwarded port can't be closed in only one direction."""

    def close(self) -> None:
        """Close the connection."""
        self._ended = True
        self._stream.close()

    def _fill(self) -> None:
        try:
            found = self._stream.recv(_PIECE)
        except (ssl.SSLWantReadError, BlockingIOError):
            raise BlockingIOError(errno.EWOULDBLOCK, "nothing is there yet") from None
        if not found:
            self._ended = True
        self._raw += found

    def _take_message(self) -> bool:
        """Handle the first message if it is complete. Returns whether it was."""
        raw = self._raw
        if len(raw) < 2:
            return False
        kind, size, start = raw[0] & 15, raw[1] & 127, 2
        if size >= 126:
            layout = "!H" if size == 126 else "!Q"
            start += struct.calcsize(layout)
            if len(raw) < start:
                return False
            (size,) = struct.unpack(layout, raw[2:start])
        if len(raw) < start + size:
            return False
        message = bytes(raw[start : start + size])
        del raw[: start + size]
        self._handle(kind, message)
        return True

    def _handle(self, kind: int, message: bytes) -> None:
        if kind == _PING:
            self._message(_PONG, message)
        elif kind == _CLOSE:
            self._ended = True
        elif kind != _PONG and message:
            self._receive(message[0], message[1:])

    def _receive(self, channel: int, data: bytes) -> None:
        if channel not in self._opened:
            self._opened.add(channel)
            data = data[2:]
        if channel == _ERROR and data:
            raise _refusal(data.decode("utf-8", "replace"))
        self._data += data

    def _message(self, kind: int, payload: bytes) -> None:
        """Send one message.

        WebSocket clients must mask messages. The mask here is all zeros, because TLS hides the content.
        """
        size = len(payload)
        if size < 126:
            head = struct.pack("!BB", 128 | kind, 128 | size)
        elif size < 1 << 16:
            head = struct.pack("!BBH", 128 | kind, 128 | 126, size)
        else:
            head = struct.pack("!BBQ", 128 | kind, 128 | 127, size)
        self._stream.sendall(head + b"\0\0\0\0" + payload)


class _Output(ForwardedPort):
    """What a command in a pod prints."""

    def _receive(self, channel: int, data: bytes) -> None:
        if channel == _OUTPUT:
            self._data += data


def _upgrade(stream: socket.socket, path: str, host: str, headers: dict[str, str]) -> bytes:
    """Turn a connection into a WebSocket. Returns the data that came after the headers.

    Raises:
        PermissionError: the API server rejects the credentials.
        ConnectionError: it rejects the request for another reason. The text has its message.
    """
    wanted = {
        "Host": host,
        "Upgrade": "websocket",
        "Connection": "Upgrade",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": b64encode(os.urandom(16)).decode(),
        "Sec-WebSocket-Protocol": "v4.channel.k8s.io",
        **headers,
    }
    lines = [f"GET {path} HTTP/1.1", *(f"{name}: {value}" for name, value in wanted.items()), "", ""]
    stream.sendall("\r\n".join(lines).encode())
    read = b""
    while b"\r\n\r\n" not in read and len(read) < _LONGEST_HEAD:
        piece = stream.recv(4096)
        if not piece:
            break
        read += piece
    head, _, rest = read.partition(b"\r\n\r\n")
    first = head.partition(b"\r\n")[0].decode("latin-1")
    if " 101 " not in f"{first} ":
        said = _MESSAGE.search(rest.decode("utf-8", "replace"))
        refusal = PermissionError if " 401 " in f"{first} " else ConnectionError
        raise refusal(f"can't connect to the pod: {said[1][:200] if said else first}")
    return rest


def _refusal(text: str) -> OSError:
    """Turn the kubelet's message into an error. If no process listens on the port, this is a refused connection."""
    if "connection refused" in text:
        return ConnectionRefusedError("connection refused in the pod")
    return ConnectionError(text.strip()[-300:])
