"""Clients that make a server slow or full."""

from __future__ import annotations

import socket
from contextlib import contextmanager

import redis
from tests.kit.projects.environments import CANARY


@contextmanager
def deaf_client(port, commands, host="127.0.0.1"):
    """Sends commands, and reads no reply. Yields its address."""
    with socket.create_connection((host, port), timeout=60) as stream:
        stream.sendall(b"".join(redis.Connection().pack_command("AUTH", CANARY)))
        stream.sendall(f"CLIENT SETNAME deaf\r\n{commands}\r\n".encode())
        yield "{}:{}".format(*stream.getsockname())


def run_slow_script(client):
    """Blocks the server for over half a second, on a machine of any speed. Its arguments begin with `private`."""
    rounds = 10**7
    while not any(entry["duration"] > 500_000 for entry in client.slowlog_get() if "EVAL" in str(entry)):
        client.eval(f"for n = 1, {rounds} do end", 1, "private-key", "private-value")
        rounds *= 2
