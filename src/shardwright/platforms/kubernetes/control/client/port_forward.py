"""`PodStreams`: connects to servers in pods through the API server, like `kubectl port-forward`.

Each connection is a WebSocket to the API server, and the kubelet connects it to the port in the pod. Every message
starts with a channel number: 0 for data, 1 for errors. The first message of each channel has the port number.

A command in a pod uses the same protocol, without port numbers. Its output is channel 1.

websocket-client speaks the protocol, over our own connection. The streams of the official package connect without a
time limit, drop the headers of ``as``, and need a thread for each port.
"""

from __future__ import annotations

import errno
import http.client
import io
import socket
import ssl
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from typing import Any, cast
from urllib.parse import urlencode, urlsplit

import websocket

from shardwright.model.endpoint import Endpoint
from shardwright.model.process import seat_name
from shardwright.model.seat import Seat
from shardwright.platforms.kubernetes.control.client.api import MANAGER, SECONDS, Api
from shardwright.platforms.kubernetes.control.client.connection import Connections
from shardwright.platforms.kubernetes.control.client.credentials import Login
from shardwright.platforms.kubernetes.control.client.replies import Reply
from shardwright.platforms.kubernetes.pod_names import main_container

_DATA, _ERROR = 0, 1
_INPUT, _OUTPUT = 0, 1
_LONGEST_OUTPUT = 2**20
_PIECE = 65_536
_DENIALS = (http.client.BAD_REQUEST, http.client.FORBIDDEN, http.client.UNPROCESSABLE_ENTITY)


class StreamDenied(ConnectionError):
    """The rights of the user, or an admission policy, forbid the stream."""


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
        return cast(socket.socket, ForwardedPort(self._open(path, timeout), timeout))

    def output(self, pod: str, command: Sequence[str], timeout: float) -> bytes:
        """Run a command in the container of a server, like `kubectl exec`. Returns the first line that it prints.

        Raises:
            OSError: the connection failed. The text says why.
        """
        printed = b""
        with self._exec(pod, command, timeout, stdin=False) as channels:
            deadline = time.monotonic() + timeout
            while b"\n" not in printed and len(printed) < _PIECE and (data := channels.output(deadline)):
                printed += data
        return printed.partition(b"\n")[0]

    def script(
        self,
        pod: str,
        text: str,
        connect_seconds: float,
        seconds: float,
        *,
        most_bytes: int = _LONGEST_OUTPUT,
        container: str = "",
    ) -> list[str]:
        """Run a script of `sh` in a container. Returns the lines of its output and its errors.

        The script is sent as input, because proxies limit the length of a URL.

        Raises:
            OSError: the connection failed, or the script has not ended within `seconds`.
        """
        printed = b""
        with self._exec(pod, ("sh",), connect_seconds, container) as channels:
            channels.send(_INPUT, f"{{ {text}\n}} </dev/null 2>&1; exit\n".encode(), connect_seconds)
            deadline = time.monotonic() + seconds
            while len(printed) < most_bytes and (data := channels.output(deadline)):
                printed += data
        return printed.decode("utf-8", "replace").splitlines()

    def feed(self, pod: str, command: Sequence[str], parts: Iterable[bytes], seconds: float) -> list[str]:
        """Run a command in the container of a server, with `parts` as its input. Returns the lines of its output.

        The command does not see the end of its input. If it prints before that, it has failed, and gets no more.

        Raises:
            OSError: the connection failed, or the command has neither read nor ended for `seconds`.
        """
        with self._exec(pod, command) as channels:
            for part in parts:
                if complaint := _waiting_output(channels):
                    return complaint.decode("utf-8", "replace").splitlines()
                for start in range(0, len(part), _PIECE):
                    channels.send(_INPUT, part[start : start + _PIECE], seconds)
            output = io.BufferedReader(_Output(channels, seconds)).read(_LONGEST_OUTPUT)
        return output.decode("utf-8", "replace").splitlines()

    @contextmanager
    def reading(self, pod: str, text: str, seconds: float) -> Iterator[io.BufferedIOBase]:
        """Like `script`, for an output of any size, which must show its own end. `seconds` is the limit of each read."""
        with self._exec(pod, ("sh",)) as channels:
            # The shell stays, because some runtimes drop the last output of a command that has ended.
            channels.send(_INPUT, f"{{ {text}\n}} </dev/null 2>&1\n".encode(), seconds)
            yield io.BufferedReader(_Output(channels, seconds))

    def _exec(
        self, pod: str, command: Sequence[str], timeout: float = SECONDS, container: str = "", *, stdin: bool = True
    ) -> closing[_Channels]:
        streams = {"stdin": "true", "stdout": "true"} if stdin else {"stdout": "true"}
        query = urlencode({"container": container or main_container(pod), **streams, "command": command}, doseq=True)
        return closing(self._open(f"{self._api.path('Pod', pod, 'exec')}?{query}", timeout))

    def _open(self, path: str, timeout: float) -> _Channels:
        login = self._api.current_login()
        try:
            return _Channels(self._api.connections, login, path, timeout)
        except PermissionError:
            self._api.log_in_again(login)
            return _Channels(self._api.connections, self._api.login, path, timeout)


def _waiting_output(channels: _Channels) -> bytes:
    """What a command has printed by now."""
    output = b""
    with suppress(BlockingIOError):
        while len(output) < _LONGEST_OUTPUT and (data := channels.output(None, waits=False)):
            output += data
    return output


class _Output(io.RawIOBase):
    """The output of a command, as a file."""

    def __init__(self, channels: _Channels, seconds: float) -> None:
        self._channels, self._seconds, self._data = channels, seconds, b""

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._data = self._data or self._channels.output(time.monotonic() + self._seconds)
        count = min(len(buffer), len(self._data))
        buffer[:count], self._data = self._data[:count], self._data[count:]
        return count


class ForwardedPort:
    """One port of a pod, with the methods of a socket."""

    def __init__(self, channels: _Channels, timeout: float | None) -> None:
        self._channels, self._timeout = channels, timeout
        self._data = bytearray()
        self._opened: set[int] = set()

    def settimeout(self, value: float | None) -> None:
        """Set the time limit in seconds for one read or write; 0 for no waiting at all."""
        self._timeout = value

    def recv(self, count: int) -> bytes:
        """Receive at most `count` bytes. Returns no bytes at the end of the stream.

        Raises:
            OSError: the port in the pod can't be reached, or the read timed out.
        """
        deadline = None if self._timeout is None else time.monotonic() + self._timeout
        while not self._data and (message := self._channels.receive(deadline, waits=self._timeout != 0)):
            channel, data = message
            if channel not in self._opened:
                self._opened.add(channel)
                data = data[2:]
            if channel == _ERROR and data:
                raise _refusal(data.decode("utf-8", "replace"))
            self._data += data
        found = bytes(self._data[:count])
        del self._data[:count]
        return found

    def send(self, data: memoryview | bytes) -> int:
        """Send a part of `data`. Returns the number of bytes sent."""
        piece = bytes(data[:_PIECE])
        self._channels.send(_DATA, piece, self._timeout)
        return len(piece)

    def sendall(self, data: memoryview | bytes) -> None:
        """Send all of `data`."""
        left = memoryview(data)
        while left:
            left = left[self.send(left) :]

    def shutdown(self, how: int) -> None:
        """Does nothing: a forwarded port can't be closed in only one direction."""

    def close(self) -> None:
        """Close the connection. A thread that reads it gets the end of the stream."""
        self._channels.close()


class _Channels:
    """A WebSocket to `path` of the API server. The constructor connects within `timeout` seconds.

    Raises:
        PermissionError: the API server rejects the credentials.
        OSError: it can't be reached, or rejects the request for another reason. The text has its message.
    """

    def __init__(self, connections: Connections, login: Login, path: str, timeout: float) -> None:
        self._connections, self._connection = connections, connections.open(login)
        self._ended = False
        self._socket = websocket.WebSocket(skip_utf8_validation=True)
        deadline, host = time.monotonic() + timeout, urlsplit(login.server).netloc
        try:
            self._connection.limit(timeout, timeout)
            self._connection.connect()
            self._wire = _Wire(self._connection.sock, deadline)
            self._wire.send_seconds = timeout
            with _as_os_errors():
                self._socket.connect(  # type: ignore[no-untyped-call]
                    f"ws://{host}{login.path}{path}",
                    socket=self._wire,
                    host=host,
                    header=[f"{name}: {value}" for name, value in (("User-Agent", MANAGER), *login.headers)],
                    subprotocols=["v4.channel.k8s.io"],
                    suppress_origin=True,
                    redirect_limit=0,  # it would take the credentials along
                )
        except BaseException:
            connections.discard(self._connection)
            raise

    def receive(self, deadline: float | None, *, waits: bool = True) -> tuple[int, bytes] | None:
        """The channel and the data of the next message; None at the end. `deadline` is a time of `time.monotonic`."""
        self._wire.deadline, self._wire.waits = deadline, waits
        while not self._ended:
            with _as_os_errors():
                try:
                    kind, message = self._socket.recv_data()
                except websocket.WebSocketConnectionClosedException:
                    break
            if kind == websocket.ABNF.OPCODE_CLOSE:
                break
            if message:
                return message[0], message[1:]
        self._ended = True
        return None

    def output(self, deadline: float | None, *, waits: bool = True) -> bytes:
        """The next piece of what a command prints; empty at its end."""
        while message := self.receive(deadline, waits=waits):
            channel, data = message
            if channel == _OUTPUT and data:
                return data
        return b""

    def send(self, channel: int, data: bytes, timeout: float | None) -> None:
        """Send one message within `timeout` seconds."""
        self._wire.send_seconds = timeout
        with _as_os_errors():
            self._socket.send_binary(bytes([channel]) + data)

    def close(self) -> None:
        """Close the connection, without waiting for the server to agree."""
        self._ended = self._wire.closed = True
        self._connection.interrupt()
        self._connections.discard(self._connection)


class _Wire:
    """The socket as websocket-client sees it. That reads a few bytes at a time, so this adds a buffer and a deadline."""

    _ANSWER_SECONDS = 5.0
    """Time limit for answering a ping, if the caller does not wait at all."""

    def __init__(self, stream: socket.socket, deadline: float) -> None:
        self._stream, self._buffer = stream, bytearray()
        self.deadline: float | None = deadline
        self.send_seconds: float | None = None
        self.waits, self.closed = True, False

    def gettimeout(self) -> float:
        """Always 0, which keeps websocket-client from waiting by itself."""
        return 0

    def recv(self, count: int) -> bytes:
        if not self._buffer:
            self._buffer += self._read()
        found = bytes(self._buffer[:count])
        del self._buffer[:count]
        return found

    def _read(self) -> bytes:
        left = None if self.deadline is None else self.deadline - time.monotonic()
        if self.waits and left is not None and left <= 0:
            raise TimeoutError("timed out")
        try:
            self._stream.settimeout(left if self.waits else 0)
            return self._stream.recv(_PIECE)
        except ssl.SSLWantReadError, BlockingIOError:
            raise BlockingIOError(errno.EWOULDBLOCK, "nothing is there yet") from None
        except OSError, ValueError:  # `ssl` raises the latter if another thread has closed the socket
            if self.closed:
                return b""
            raise

    def send(self, data: bytes) -> int:
        self._stream.settimeout(self._ANSWER_SECONDS if self.send_seconds == 0 else self.send_seconds)
        self._stream.sendall(data)
        return len(data)

    def close(self) -> None:
        """Does nothing: `_Channels` closes the connection."""


@contextmanager
def _as_os_errors() -> Iterator[None]:
    """Turn the errors of websocket-client into those of a socket."""
    try:
        yield
    except websocket.WebSocketTimeoutException:
        raise TimeoutError("timed out") from None
    except websocket.WebSocketBadStatusException as error:
        reply = Reply(error.status_code, error.resp_body or b"", (error.resp_headers or {}).get("content-type", ""))
        refusal: type[OSError] = ConnectionError
        if reply.code == http.client.UNAUTHORIZED:
            refusal = PermissionError
        elif reply.code in _DENIALS:
            refusal = StreamDenied
        message = str(reply.status().get("message") or reply.description())
        raise refusal(f"can't connect to the pod: {message[:200]}") from None
    except websocket.WebSocketException as error:
        raise ConnectionError(f"can't connect to the pod: {error}") from None


def _refusal(text: str) -> OSError:
    """Turn the kubelet's message into an error. If no process listens on the port, this is a refused connection."""
    if "connection refused" in text:
        return ConnectionRefusedError("connection refused in the pod")
    return ConnectionError(text.strip()[-300:])
