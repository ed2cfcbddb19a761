"""`file_parts`: reads a large file of a backup, which may be on a slow or dead NFS mount.

Another process does the reading. A read of our own could not be given up, and under pyinfra it would stop all other work,
such as the streams to other hosts and the heartbeat of the lock.
"""

from __future__ import annotations

import fcntl
import os
import selectors
import subprocess
import sys
from collections.abc import Generator
from contextlib import suppress
from pathlib import Path

from shardwright.backups.control.programs import PART
from shardwright.errors import ObservationError

STALL_SECONDS = 60.0
_EXIT_SECONDS = 5.0
_READER = """\
import os, sys
try:
    with open(sys.argv[1], "rb", buffering=0) as file:
        while part := file.read(int(sys.argv[2])):
            sys.stdout.buffer.write(part)
except OSError as error:
    os._exit(error.errno)
"""


def file_parts(file: Path) -> Generator[bytes]:
    """Yield the content of a file, in parts of at most `PART` bytes.

    Raises:
        OSError: it can't be read.
        ObservationError: ``backups-unreadable``: there was no data for `STALL_SECONDS`.
    """
    line = [sys.executable, "-I", "-S", "-c", _READER, str(file), str(PART)]
    quiet = subprocess.DEVNULL
    process = subprocess.Popen(line, bufsize=0, stdin=quiet, stdout=subprocess.PIPE, stderr=quiet)
    assert process.stdout is not None
    try:
        with process.stdout, selectors.DefaultSelector() as selector:
            with suppress(AttributeError, OSError):  # only Linux can; gevent ignores `pipesize`
                fcntl.fcntl(process.stdout, fcntl.F_SETPIPE_SZ, 2 * PART)
            selector.register(process.stdout, selectors.EVENT_READ)
            while True:
                if not selector.select(STALL_SECONDS):
                    text = f"{file} gave no data within {STALL_SECONDS:.0f} s"
                    raise ObservationError("backups-unreadable", text, hint=f"see its server: findmnt -T {file.parent}")
                if not (part := os.read(process.stdout.fileno(), PART)):
                    break
                yield part
        if code := process.wait():
            raise OSError(code, os.strerror(code) if code > 0 else f"its reader was ended by signal {-code}")
    finally:
        process.kill()
        with suppress(subprocess.TimeoutExpired):
            process.wait(_EXIT_SECONDS)
