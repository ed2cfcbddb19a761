"""A temporary directory for a Unix socket, whose path must be short."""

from __future__ import annotations

import os
import tempfile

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
