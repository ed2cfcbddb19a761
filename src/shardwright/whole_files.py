"""`write_whole`: the one way to replace a file on this machine. `exists` tells whether there is one to lose."""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterable
from pathlib import Path

PRIVATE = 0o600
PUBLIC = 0o644
"""For reports and records, which CI systems and monitoring may read as another user."""


def exists(path: Path) -> bool:
    """Whether `path` exists. `Path.exists` also says no if a directory can't be entered, or if the disk fails.

    Raises:
        OSError: the system can't tell.
    """
    try:
        path.stat()
    except FileNotFoundError, NotADirectoryError:
        return False
    return True


def write_whole(path: Path, content: str | bytes | Iterable[bytes], mode: int | None = None) -> None:
    """Write a file whole or not at all, also in a power cut. Without `mode`, the umask decides.

    The file never has more rights than `mode`, so others can't open a secret while it is written.
    """
    if isinstance(content, str):
        content = content.encode("utf-8", "backslashreplace")
    beside = path.with_name(f".{path.name}-{secrets.token_hex(4)}")
    descriptor = os.open(beside, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666 if mode is None else mode)
    try:
        with open(descriptor, "wb") as file:
            file.writelines([content] if isinstance(content, bytes) else content)
            file.flush()
            if mode is not None:
                os.fchmod(descriptor, mode)
            os.fsync(descriptor)
        beside.replace(path)
    finally:
        beside.unlink(missing_ok=True)
