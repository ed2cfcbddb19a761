"""Reads small files of this machine, each up to its limit in `input_limits`. A larger one is refused unread."""

from __future__ import annotations

import codecs
import errno
import os
import stat
from pathlib import Path
from typing import BinaryIO

from shardwright.model.input_limits import CONFIGURATION_BYTES, RECORD_BYTES, VAULT_BYTES

VAULT_HEADER = "$ANSIBLE_VAULT;"


def read_regular(path: Path, limit: int) -> tuple[bytes, int]:
    """The content of the file at `path`, and its permission bits. Never blocks on a FIFO or device.

    Args:
        path: path of the file; symbolic links are followed.
        limit: maximum size in bytes.

    Raises:
        OSError: the file can't be read, is not a regular file (`EINVAL`), or is larger than `limit` (`EFBIG`).
        ValueError: `path` contains a NUL.
    """
    with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
        mode = os.fstat(file.fileno()).st_mode
        _require_regular(mode)
        return _read_up_to(file, limit), stat.S_IMODE(mode)


def read_stored(path: Path) -> bytes:
    """The content of a manifest or record that shardwright has written. For errors, see `read_regular`.

    Unlike that, it waits while a file server on this machine has lent the file to a client. Such a file is not damaged.
    """
    _require_regular(os.stat(path).st_mode)
    with open(path, "rb") as file:
        return _read_up_to(file, RECORD_BYTES)


def read_configuration(path: Path | str) -> bytes:
    """The content of another tool's file. Like that tool, it also takes a pipe and ``/dev/null``.

    Raises:
        OSError: the file can't be read, or is too large (`EFBIG`).
    """
    with open(path, "rb") as file:
        return _read_up_to(file, CONFIGURATION_BYTES)


def require_size(size: int, limit: int) -> None:
    """Raise an `OSError` (`EFBIG`) that names the limit, if a file of this size exceeds it."""
    if size > limit:
        raise OSError(errno.EFBIG, f"more than {limit:,} bytes")


def _require_regular(mode: int) -> None:
    if not stat.S_ISREG(mode):
        raise OSError(errno.EINVAL, "no regular file")


def _read_up_to(file: BinaryIO, limit: int) -> bytes:
    size = os.fstat(file.fileno()).st_size
    require_size(size, limit)
    raw = file.read(size + 1)  # `read` takes as much memory as it is asked for
    if len(raw) > size:  # a pipe, or a file that grows
        raw += file.read(limit - size)
        require_size(len(raw), limit)
    return raw


def vault_content(path: Path) -> bytes:
    """The content of a file that ansible-vault has encrypted; empty for any other file, and if there is none."""
    try:
        raw, _ = read_regular(path, VAULT_BYTES)
    except OSError:
        return b""
    return raw if raw.startswith(VAULT_HEADER.encode()) else b""


def encoding_of(raw: bytes) -> str:
    """UTF-16 if the file has its byte order mark, as Windows PowerShell writes it; else UTF-8."""
    return "utf-16" if raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8"


def decoded(raw: bytes) -> str:
    """The text without its byte order mark.

    Raises:
        UnicodeDecodeError: it is neither UTF-8 nor UTF-16.
    """
    return raw.decode(encoding_of(raw)).removeprefix("\ufeff")
