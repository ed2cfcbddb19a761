"""`LargeDump`: reads one large value of a throw-away server in pieces, so that this process never holds all of it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import BinaryIO

from shardwright.adapters.logged_in_socket import packed
from shardwright.backups.control.ask_servers import SECONDS, unanswered
from shardwright.backups.control.snapshot_server import SEAT, SnapshotReader
from shardwright.backups.dumps import FOOTER, in_common_format

PIECE = 1 << 20


@dataclass(frozen=True, slots=True)
class LargeDump:
    """The reply to DUMP, of `length` bytes. Only its first byte has been read: `encoding`."""

    length: int
    encoding: bytes
    _replies: BinaryIO

    def pieces(self) -> Iterator[bytes]:
        """Yield the value `in_common_format`. It can be read only once. For errors, see `ask`."""
        yield self.encoding
        body = self.length - len(self.encoding) - FOOTER
        for first in range(0, body, PIECE):
            yield _read(self._replies, min(PIECE, body - first))
        yield in_common_format(self.encoding + _read(self._replies, FOOTER))[-FOOTER:]


@contextmanager
def large_dump(reader: SnapshotReader, database: int, key: bytes) -> Iterator[LargeDump | None]:
    """Provide the value of a key inside the block; None if the key has expired. For errors, see `ask`."""
    with _answering():
        stream = reader.open_stream(SECONDS)
    with stream, stream.makefile("rb") as replies:
        with _answering():
            stream.sendall(packed(("SELECT", database), ("DUMP", key)))
            selected, header = replies.readline(), replies.readline()
        if selected != b"+OK\r\n" or not header.startswith(b"$"):
            raise unanswered(SEAT, "DUMP", f"it answers {selected + header!r}")
        length = int(header[1:])
        yield LargeDump(length, _read(replies, 1), replies) if length > 0 else None


def _read(replies: BinaryIO, length: int) -> bytes:
    with _answering():
        data = replies.read(length)
    if len(data) < length:
        raise unanswered(SEAT, "DUMP", "it closed the connection")
    return data


@contextmanager
def _answering() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise unanswered(SEAT, "DUMP", str(error)) from error
