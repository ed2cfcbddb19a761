"""`outlive_readers`: keeps a run going after the reader of its output has closed the pipe.

``shardwright apply cache | head -1`` closes the pipe while servers are being changed. The run must not stop there:
further output is dropped, and the run finishes, writes its reports, and exits with its own code.
"""

from __future__ import annotations

import errno
import io
import os
import select
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, TextIO

from shardwright.report.output import MaskingStream


class _Patient(io.FileIO):
    """A file descriptor that discards output once its reader is gone."""

    def write(self, data: Any, /) -> int:
        """Writes `data`, or drops it if nobody reads it."""
        try:
            return super().write(data) or 0
        except OSError as error:
            if error.errno not in (errno.EPIPE, errno.EIO):  # EIO: the terminal was closed
                raise
            nowhere = os.open(os.devnull, os.O_WRONLY)
            os.dup2(nowhere, self.fileno())
            os.close(nowhere)
            return memoryview(data).nbytes


def outlive_readers() -> None:
    """Lets this process continue after the readers of stdout and stderr are gone, and masks secrets on stderr.

    Keeps streams that tests replaced.
    """
    _open_closed()
    if sys.stdout is sys.__stdout__:
        sys.stdout = _patient(sys.stdout, io.TextIOWrapper)
    if sys.stderr is sys.__stderr__:
        sys.stderr = _patient(sys.stderr, MaskingStream)


@contextmanager
def watch_reader() -> Iterator[Callable[[], bool]]:
    """For a command that prints without end: provides a function that says whether stdout still has a reader."""
    output = os.dup(1)  # `_Patient` replaces the original
    poll = select.poll()
    poll.register(output, select.POLLERR | select.POLLHUP)
    try:
        yield lambda: not any(events & (select.POLLERR | select.POLLHUP) for _, events in poll.poll(0))
    finally:
        os.close(output)


def _open_closed() -> None:
    """Opens /dev/null as stdin, stdout and stderr if the caller closed them: ``>&-``.

    Programs that this process runs need them, too. Otherwise the next opened file would get their descriptor.
    """
    for number in range(3):
        try:
            os.fstat(number)
        except OSError:
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)  # the lowest free number, so it is `number`


def _patient(stream: TextIO | None, kind: type[io.TextIOWrapper]) -> TextIO:
    if stream is None:  # closed by the caller: ``>&-``
        return open(os.devnull, "w", encoding="utf-8")
    if not isinstance(stream, io.TextIOWrapper):
        return stream
    stream.flush()
    return kind(
        io.BufferedWriter(_Patient(stream.fileno(), "wb", closefd=False)),
        encoding=stream.encoding,
        errors="backslashreplace",
        line_buffering=stream.line_buffering,
        write_through=stream.write_through,
    )
