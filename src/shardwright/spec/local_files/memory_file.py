"""A file for a secret that is never on a disk. Only Linux has such files."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager

_CLOSE_ON_EXEC = 1


@contextmanager
def memory_file(content: bytes) -> Iterator[int]:
    """Provide the descriptor of a private file with this content."""
    import ctypes  # a Python that was built for an old libc, such as that of conda-forge, lacks `os.memfd_create`

    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(b"key", _CLOSE_ON_EXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    with os.fdopen(descriptor, "wb") as file:
        os.fchmod(descriptor, 0o600)
        file.write(content)
        file.flush()
        yield descriptor
