"""Lets a program or a library, which wants a path, read a file of ansible-vault. The plain content is never on a disk."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from shardwright.errors import OptionError
from shardwright.spec.local_files.memory_file import memory_file
from shardwright.spec.local_files.regular_files import vault_content

VAULT_HINT = "use an Ansible role, or a command, with the vault's password. See:  shardwright explain ansible-commands"
Decrypt = Callable[[bytes], bytes | None]
"""Returns the plain content of a file of ansible-vault; None if no password of the run opens it."""


def without_vault(_: bytes) -> bytes | None:
    """The `Decrypt` of a run that Ansible has no part in."""
    return None


@contextmanager
def plain_file(path: Path | None, decrypt: Decrypt) -> Iterator[Path | None]:
    """Provide `path`; or, if ansible-vault has encrypted that file, the path of its plain content in memory.

    Raises:
        OptionError: ``option-refused``.
    """
    if path is None or not (content := vault_content(path)):
        yield path
        return
    if (plain := decrypt(content)) is None:
        text = f"{path} is encrypted with ansible-vault, and this run can't decrypt it"
        raise OptionError("option-refused", text, hint=VAULT_HINT)
    if sys.platform != "linux":
        text = f"{path} is encrypted with ansible-vault, and only Linux lets a program read it from memory"
        raise OptionError("option-refused", text, hint="run this on Linux, or name a decrypted copy")
    with memory_file(plain) as descriptor:
        yield Path(f"/proc/{os.getpid()}/fd/{descriptor}")
