"""`ChangedKeys`: reads the replication stream of a relay, only to learn which keys have changed.

The commands are never replayed: they may name keys of several slots, or be unknown to the target's engine. The relay
passes a command on after it has applied it, and keeps what has not been read yet. So this process holds no backlog.
"""

from __future__ import annotations

from dataclasses import dataclass
from io import BufferedReader
from itertools import pairwise
from typing import Any, cast

from shardwright.adapters.logged_in_socket import packed
from shardwright.backups.control.ask_servers import SECONDS
from shardwright.backups.control.snapshot_server import SEAT
from shardwright.errors import ApplyError
from shardwright.imports.control.relay import Relay
from shardwright.imports.control.replication_link import LONGEST, read_command
from shardwright.imports.control.source_shards import source_changed
from shardwright.server.commands import START_REPLICATION, WHOLE_DATABASES, config_set
from shardwright.server.replies import printable

Name = tuple[int, bytes]
"""The number of a database, and a key."""
ANY_LENGTH = 1 << 40
MOST_COMMANDS = 1_000_000
"""Commands that are read at a time."""
_WITHOUT_DATA = frozenset({b"ping", b"multi", b"exec", b"publish", b"spublish", b"replconf", b"script"})
_WHOLE_DATABASES = frozenset(name.lower().encode() for name in WHOLE_DATABASES)
_OF_THE_SERVER = frozenset({b"del", b"unlink", b"hdel", b"pfcount"})
"""What a server replicates without a write of a client: expiries, evictions, and the cache of a HyperLogLog."""


@dataclass(frozen=True, slots=True)
class _Layout:
    """Where the keys of a command are. `keys` is None if the relay must be asked each time."""

    keys: slice | None = None
    has_subcommands: bool = False


class ChangedKeys:
    """The changes since the relay's snapshot. The relay must have loaded that.

    Attributes:
        relay: whose stream it reads.
        history: the replication ID of that stream.
        offset: how far the stream has been read, as the primary counts.
        functions_changed: set when libraries change; the caller resets it.
        has_new_rules: whether a time series has got a compaction rule.
        last_write: the last command that only a client can have caused; the caller may reset it.
    """

    def __init__(self, relay: Relay) -> None:
        assert relay.link.start is not None
        self.relay, self._database = relay, 0
        self._layouts: dict[bytes, _Layout] = {}
        self.functions_changed, self.last_write = False, b""
        self.has_new_rules = False
        self.history, self.offset = relay.link.start
        try:
            self._stream = relay.connect(SEAT, relay.endpoint(SEAT), SECONDS)
            self._reader = cast(BufferedReader, self._stream.makefile("rb", 1 << 16))
            self._stream.sendall(packed((START_REPLICATION, self.history, self.offset + 1)))
            line = self._reader.readline(LONGEST)
        except OSError as error:
            raise relay.failed(f"the relay of {relay.shard.primary} does not answer: {error}") from error
        if not line.startswith(b"+CONTINUE"):
            self.close()
            raise source_changed(f"the replication from {relay.shard.primary} broke off right after its snapshot")
        relay.source.ask(config_set("repl-backlog-size", "1mb"))

    def close(self) -> None:
        """Disconnect from the relay."""
        self._reader.close()
        self._stream.close()

    def read(self, until: int, most: int) -> set[Name]:
        """Return about `most` changed keys, or fewer. Reads at most up to `until`, an offset that the relay has reached.

        Raises:
            ApplyError: ``source-flushed``.
            ObservationError: ``source-changed``: the stream has ended, or a command does not tell its keys.
        """
        names: set[Name] = set()
        for _ in range(MOST_COMMANDS):
            if self.offset >= until or len(names) >= most:
                break
            try:
                words, size = read_command(self._reader, ANY_LENGTH)
            except OSError as error:
                self.relay.require_link()
                raise source_changed(f"the replication from {self.relay.shard.primary} broke off") from error
            self.offset += size
            self._note(words, names)
        return names

    def _note(self, words: list[bytes], names: set[Name]) -> None:
        command = words[0].lower()
        if command in _WITHOUT_DATA:
            return
        if command == b"select":
            self._database = int(words[1])
            return
        if command not in _OF_THE_SERVER:
            self.last_write = command
        if command in _WHOLE_DATABASES:
            text = f"a client ran {command.upper().decode()} on the source {self.relay.shard.primary}"
            hint = "if the target may lose those keys, too, run the same command with  --data allow=deletes-keys"
            raise ApplyError("source-flushed", f"{text}. The import stops, and has not copied that", hint=hint)
        if command == b"function":
            self.functions_changed = True
            return
        if command == b"ts.createrule":
            self.has_new_rules = True
        if command == b"move":
            names.add((int(words[2]), words[1]))
        if command == b"copy":
            options = [word.lower() for word in words[3:]]
            databases = [int(value) for name, value in pairwise(options) if name == b"db"]
            names.add((databases[-1] if databases else self._database, words[2]))
            return
        for key in self._keys(command, words):
            names.add((self._database, key))

    def _keys(self, command: bytes, words: list[bytes]) -> list[bytes]:
        layout = self._layout(command)
        if layout.has_subcommands and len(words) > 1:
            layout = self._layout(b"%b|%b" % (command, words[1].lower()))
        if layout.keys is not None:
            return words[layout.keys]
        (reply,) = self.relay.source.send([("COMMAND", "GETKEYSANDFLAGS", *words)])
        if not isinstance(reply, list) or command.startswith((b"eval", b"fcall")):  # a script may write any key
            name = printable(command.upper().decode("ascii", "replace"), 40)
            raise source_changed(f"{self.relay.shard.primary} ran {name}, and the keys that it changes are not known")
        return [key for key, flags in cast("list[tuple[bytes, list[bytes]]]", reply) if b"RO" not in flags]

    def _layout(self, command: bytes) -> _Layout:
        if command not in self._layouts:
            (reply,) = self.relay.source.ask(("COMMAND", "INFO", command))
            self._layouts[command] = _layout_of(cast("list[Any]", reply)[0])
        return self._layouts[command]


def _layout_of(info: Any) -> _Layout:
    """Read one entry of COMMAND INFO. Keys that a command only reads may be large, so they must not count."""
    if not info:
        return _Layout()
    _, _, flags, first, last, step, _, _, specs, subcommands = info[:10]
    only_reads_one = any(b"RO" in spec[spec.index(b"flags") + 1] for spec in specs)
    if first <= 0 or b"movablekeys" in flags or only_reads_one:
        return _Layout(has_subcommands=bool(subcommands))
    return _Layout(slice(first, last + 1 or None, step))
