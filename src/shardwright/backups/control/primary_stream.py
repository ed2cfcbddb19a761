"""`PrimaryStream`: sends batches of keys to one primary, no faster than its replicas can follow.

The primary works on one batch while the caller prepares the next. A broken connection is an error: a server that has
restarted may have lost keys that it had confirmed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from shardwright.adapters.command_stream import CommandStream
from shardwright.adapters.logged_in_socket import packed
from shardwright.errors import ApplyError
from shardwright.model.shard_state import ShardState
from shardwright.model.wire import Command
from shardwright.server.replies import printable

AHEAD = 16 << 20
"""Bytes by which replicas may fall behind. A primary drops a replica that is too far behind."""
REPLICA_SECONDS = 60


@dataclass
class PrimaryStream:
    """The connection to the primary of `shard`. All methods raise the error that `failed` makes of a text.

    Attributes:
        database: the one that is selected.
    """

    shard: ShardState
    stream: CommandStream
    failed: Callable[[str], ApplyError]
    database: int = 0
    _ahead: int = 0

    def send(self, database: int, commands: Sequence[bytes]) -> int:
        """Send encoded commands whose replies are single lines, and return their bytes. Read `replies` before the next."""
        size = sum(map(len, commands))
        self._prepare(database, size)
        with self._connected():
            self.stream.send(commands)
        return size

    def send_pieces(self, database: int, pieces: Iterable[bytes], size: int) -> None:
        """Like `send`, for the pieces of one command of about `size` bytes."""
        self._prepare(database, size)
        with self._connected():
            self.stream.send_pieces(pieces)

    def _prepare(self, database: int, size: int) -> None:
        if self._ahead > AHEAD:
            self.await_replicas()
        if database != self.database:
            if (reply := self.ask(("SELECT", database))) != "+OK":
                raise self.failed(f"{self.shard.primary} has no database {database}, and keys belong there: {reply}")
            self.database = database
        self._ahead += size

    def replies(self) -> list[bytes]:
        """Wait for the replies to the last `send`."""
        with self._connected():
            return self.stream.replies()

    def await_replicas(self) -> None:
        """Wait until the replicas have all that was sent."""
        if not self._ahead:
            return
        wanted, self._ahead = len(self.shard.replicas), 0
        reply = self.ask(("WAIT", wanted, REPLICA_SECONDS * 1000))[1:]
        if not reply.isdecimal() or int(reply) < wanted:
            text = f"waited {REPLICA_SECONDS} s for {wanted} replicas to confirm the keys, and got: {reply}"
            raise self.failed(f"{self.shard.primary} {text}")

    def close(self) -> None:
        """Close the connection. The next command opens a new one."""
        self.stream.close()
        self.database = 0

    def ask(self, command: Command) -> str:
        """Send one command, and return the line of its reply."""
        with self._connected():
            self.stream.send([packed(command)])
            return printable(self.stream.replies()[0].decode("utf-8", "replace"))

    @contextmanager
    def _connected(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise self.failed(f"{self.shard.primary} does not answer: {error}") from error
