"""Unix sockets: a temporary directory for one, whose path must be short, and connections to it."""

from __future__ import annotations

import os
import socket
from pathlib import Path

from shardwright.adapters.scratch import FALLBACK, ScratchDirectory

_LONGEST = 103
"""Bytes in the path of a socket on macOS and BSD. Linux allows 107."""


def socket_directory(name: str) -> ScratchDirectory:
    """A private directory with room for the socket `name`: in ``$TMPDIR``, or in /tmp if that path is too long."""
    usual = ScratchDirectory()
    if len(os.fsencode(usual.path / name)) <= _LONGEST:
        return usual
    usual.cleanup()
    return ScratchDirectory(FALLBACK)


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
