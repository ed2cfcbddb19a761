"""A small file system that a test fills."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

MIB = 1 << 20


@contextmanager
def small_disk(directory: Path, size: int) -> Iterator[None]:
    directory.mkdir(mode=0o700, parents=True)
    options = f"size={size},mode=0700"
    if subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", directory], check=False).returncode:
        pytest.skip("it needs the right to mount a small file system")
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)


def fill_up(directory: Path) -> Path:
    """A file that takes all the room."""
    with suppress(OSError), (directory / "filler").open("wb", buffering=0) as file:
        while True:
            file.write(bytes(MIB))
    return directory / "filler"
