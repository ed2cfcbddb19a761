"""Unix sockets: a temporary directory for one, whose path must be short, and connections to it."""

from __future__ import annotations

import os
import socket
import tempfile
from pathlib import Path

_PREFIX = "shardwright-"
_LONGEST = 103
"""Bytes in the path of a socket on macOS and BSD. Linux allows 107."""


def socket_directory(name: str) -> tempfile.TemporaryDirectory[str]:
    """A private directory with room for the socket `name`: in ``$TMPDIR``, or in /tmp if that path is too long."""
    usual = tempfile.TemporaryDirectory(prefix=_PREFIX)
    if len(os.fsencode(f"{usual.name}/{name}")) <= _LONGEST:
        return usual
    usual.cleanup()
    return tempfile.TemporaryDirectory(prefix=_PREFIX, dir="/tmp")


def open_socket(path: Path, timeout: float) -> socket.socket:
    """Connect to the socket at `path`. `timeout` is in seconds, and also limits each later read and write."""
    stream = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    stream.settimeout(timeout)
    try:
        stream.connect(str(path))
    except OSError:
        stream.close()
        raise
    return stream
