"""Sessions and forwarded connections on an ssh connection of paramiko. `ssh_login` opens such connections."""

from __future__ import annotations

import errno
import logging
import platform
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import cast

import paramiko
from paramiko import Channel as Channel
from paramiko import Transport as Transport

from shardwright.model.endpoint import Endpoint

logging.getLogger("paramiko").addHandler(logging.NullHandler())  # it logs tracebacks of errors that it also raises

KEEPALIVE_SECONDS = 5
WAKE_SECONDS = 1
"""How often an idle connection checks whether a keepalive is due. paramiko's 0.1 s keeps a CPU busy with many hosts."""
DEAD_PEER_SECONDS = 20
TCP_RXT_CONNDROPTIME = 0x80
"""What macOS has in place of `TCP_USER_TIMEOUT`, in seconds. Python has no name for it."""
LARGEST_PACKET = 2**18
PACKET_HEADER = 64
"""Bytes of each packet that paramiko does not fill with data."""
FAST_CIPHERS = ("aes128-gcm@openssh.com", "aes256-gcm@openssh.com")
"""They need no separate MAC, which costs several times as much as the encryption."""
PROHIBITED = 1
"""sshd's error code if it forbids forwarding. With any other code, the server does not accept the connection."""


class SessionRefused(ConnectionError):
    """sshd opens no further session on this connection."""


def keep_alive(transport: Transport) -> None:
    """Make the connection notice a dead peer, and send small packets at once."""
    transport.set_keepalive(KEEPALIVE_SECONDS)
    stream = transport.sock
    if isinstance(stream, Channel):  # through a jump host
        keep_alive(stream.get_transport())
    elif isinstance(stream, paramiko.ProxyCommand):
        _mend_pipes(stream)
    elif isinstance(stream, socket.socket):
        with suppress(OSError):  # closed, or not TCP
            stream.settimeout(WAKE_SECONDS)
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if hasattr(socket, "TCP_USER_TIMEOUT"):
                stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, DEAD_PEER_SECONDS * 1000)
            elif platform.system() == "Darwin":
                stream.setsockopt(socket.IPPROTO_TCP, TCP_RXT_CONNDROPTIME, DEAD_PEER_SECONDS)


def _mend_pipes(proxy: paramiko.ProxyCommand) -> None:
    """Correct the `ProxyCommand` of a login that pyinfra has made.

    Under gevent, a full pipe takes only a part of a packet. paramiko reports all of it as sent, and sshd then ends the
    connection with "Corrupted MAC on input". Its `close` fails if the command has ended.
    """
    assert proxy.process.stdin is not None
    vars(proxy).update(send=proxy.process.stdin.write, close=proxy.process.terminate)


def start(transport: Transport, command: str, seconds: float) -> Channel:
    """Start a command in a new session.

    Raises:
        SessionRefused: see there.
        OSError: the connection broke, or the host did not answer within `seconds`.
    """
    deadline = time.monotonic() + seconds
    try:
        channel = transport.open_session(timeout=seconds)
        limit = threading.Timer(seconds, channel.close)  # `exec_command` has none
        limit.daemon = True
        limit.start()
        try:
            channel.exec_command(command)
        finally:
            limit.cancel()
    except paramiko.ChannelException as error:
        raise SessionRefused(str(error)) from error
    except (paramiko.SSHException, EOFError) as error:
        if time.monotonic() >= deadline:
            raise TimeoutError(f"no answer within {seconds:g} s") from error
        raise ConnectionError(str(error) or type(error).__name__) from error
    return channel


def use_fast_cipher(transport: Transport) -> None:
    """Change to one of `FAST_CIPHERS` if the host offers it, also on jump hosts. The caller limits the time.

    paramiko prefers them least. They are chosen by a new key exchange, because pyinfra may have made the login.

    Raises:
        OSError: the connection broke.
    """
    if isinstance(transport.sock, Channel):
        use_fast_cipher(transport.sock.get_transport())
    options = transport.get_security_options()
    ciphers = tuple(sorted(options.ciphers, key=lambda cipher: cipher not in FAST_CIPHERS))
    if ciphers != tuple(options.ciphers):
        options.ciphers = ciphers
        with _as_os_error():
            transport.renegotiate_keys()


def send_all(channel: Channel, data: bytes) -> None:
    """Send `data`. paramiko's `sendall` copies all the rest after each packet: 2 GB of copies to send 12 MB."""
    size = min(channel.out_max_packet_size, LARGEST_PACKET) - PACKET_HEADER
    for start in range(0, len(data), size):
        channel.sendall(data[start : start + size])


class ChannelStream:
    """Stdin and output of a command. Unlike paramiko's channel, it raises only `OSError`."""

    def __init__(self, channel: Channel, seconds: float) -> None:
        self._channel = channel
        channel.set_combine_stderr(True)
        channel.settimeout(seconds)

    def settimeout(self, value: float | None, /) -> None:
        """Set the limit for one read or write, in seconds."""
        self._channel.settimeout(value)

    def recv(self, count: int, /) -> bytes:
        """Read at most `count` bytes; empty at the end of the output."""
        with _as_os_error():
            return self._channel.recv(count)

    def sendall(self, data: bytes, /) -> None:
        """Write all of `data`."""
        with _as_os_error():
            send_all(self._channel, data)

    def shutdown(self, how: int, /) -> None:
        """See `socket.shutdown`."""
        with _as_os_error():
            self._channel.shutdown(how)

    def close(self) -> None:
        """End the session."""
        with suppress(OSError), _as_os_error():
            self._channel.close()


@contextmanager
def _as_os_error() -> Iterator[None]:
    try:
        yield
    except (paramiko.SSHException, EOFError) as error:
        raise ConnectionError(str(error) or type(error).__name__) from error


def forwarded(transport: paramiko.Transport, host: str, endpoint: Endpoint, timeout: float) -> socket.socket:
    """Open a stream to `endpoint` through the ssh connection to `host`.

    Raises:
        OSError: the server can't be reached; `ConnectionRefusedError` if nothing listens there.
    """
    try:
        channel = transport.open_channel(
            "direct-tcpip", (endpoint.host, endpoint.port), ("127.0.0.1", 0), timeout=timeout
        )
    except paramiko.ChannelException as error:
        if error.code == PROHIBITED:
            text = (
                f"sshd on {host} does not forward connections: set AllowTcpForwarding yes there, or transport: direct"
            )
            raise ConnectionError(text) from error
        raise ConnectionRefusedError(errno.ECONNREFUSED, f"connection refused, through ssh to {host}") from error
    except (paramiko.SSHException, EOFError) as error:
        raise ConnectionError(f"ssh to {host}: {error}") from error
    channel.settimeout(timeout)
    return cast(socket.socket, channel)
