"""Clients that make a server slow or full."""

from __future__ import annotations

import resource
import socket
import struct
from contextlib import ExitStack, contextmanager

import redis
from tests.kit.projects.environments import CANARY
from tests.kit.repeating import repeating

CROWD = ("127.0.0.7", 0)
"""Where many clients come from. On 127.0.0.1, they would take the ports of other tests."""


@contextmanager
def deaf_client(port, commands, host="127.0.0.1"):
    """Sends commands, and reads no reply. Yields its address."""
    with socket.create_connection((host, port), timeout=60) as stream:
        stream.sendall(b"".join(redis.Connection().pack_command("AUTH", CANARY)))
        stream.sendall(f"CLIENT SETNAME deaf\r\n{commands}\r\n".encode())
        yield "{}:{}".format(*stream.getsockname())


@contextmanager
def idle_clients(port, number):
    _, most_files = limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    with ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        for _ in range(number):
            stack.enter_context(socket.create_connection(("127.0.0.1", port), source_address=CROWD))
        yield


def connection_storm(port):
    """Each connection ends with a reset, which frees its port at once."""

    def connect():
        for _ in range(100):
            with socket.create_connection(("127.0.0.1", port), 60, CROWD) as stream:
                stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    return repeating(connect, pause=0.02, limit=120)


def run_slow_script(client):
    """Blocks the server for over half a second, on a machine of any speed. Its arguments begin with `private`."""
    rounds = 10**7
    while not any(entry["duration"] > 500_000 for entry in client.slowlog_get() if "EVAL" in str(entry)):
        client.eval(f"for n = 1, {rounds} do end", 1, "private-key", "private-value")
        rounds *= 2
