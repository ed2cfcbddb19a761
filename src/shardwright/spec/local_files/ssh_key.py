"""Whether a private ssh key has a passphrase. In CI, nobody can type one."""

from __future__ import annotations

import binascii
from pathlib import Path

from shardwright.spec.local_files.regular_files import read_regular

_MOST_BYTES = 64 << 10
_MAGIC = b"openssh-key-v1\0"


def has_passphrase(path: str) -> bool:
    """Whether the key needs a passphrase or an ssh agent that holds it; False if the file can't be read."""
    try:
        text, _ = read_regular(Path(path).expanduser(), _MOST_BYTES)
    except (OSError, ValueError):
        return False
    if b"ENCRYPTED" in text:
        return True
    try:
        raw = binascii.a2b_base64(b"".join(line for line in text.splitlines() if not line.startswith(b"-----")))
    except binascii.Error:
        return False
    return raw.startswith(_MAGIC) and not raw.startswith(_MAGIC + b"\0\0\0\4none")
