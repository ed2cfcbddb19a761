"""Tells two kinds of private ssh keys that fail in CI: one with a passphrase, and the empty file of a missing secret."""

from __future__ import annotations

import binascii
from pathlib import Path

from shardwright.model.input_limits import KEY_BYTES
from shardwright.spec.local_files.file_access import absence, is_readable_file
from shardwright.spec.local_files.regular_files import read_regular

_MAGIC = b"openssh-key-v1\0"


def _is_empty(path: Path | str) -> bool:
    """Whether the file has nothing but blanks and line breaks; False if it can't be read."""
    try:
        text, _ = read_regular(Path(path), KEY_BYTES)
    except OSError, ValueError:
        return False
    return not text.strip()


def key_fault(path: Path | str) -> tuple[str, str] | None:
    """Why the file can't be used as a key, and a hint; None if it can be read, and is not empty."""
    if _is_empty(path):
        return f"{path} is empty", "put the key there; in CI, store the secret that the job writes to this file"
    if not is_readable_file(path):
        return absence(path, "put the key there, or remove the line if an ssh agent has it")
    return None


def has_passphrase(path: str) -> bool:
    """Whether the key needs a passphrase or an ssh agent that holds it; False if the file can't be read."""
    try:
        text, _ = read_regular(Path(path).expanduser(), KEY_BYTES)
    except OSError, ValueError:
        return False
    if b"ENCRYPTED" in text:
        return True
    try:
        raw = binascii.a2b_base64(b"".join(line for line in text.splitlines() if not line.startswith(b"-----")))
    except binascii.Error:
        return False
    return raw.startswith(_MAGIC) and not raw.startswith(_MAGIC + b"\0\0\0\4none")
