"""Copies the keys of a snapshot to the primaries that own their slots now."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from shardwright.backups.control.ask_servers import ask
from shardwright.backups.control.large_dump import LargeDump
from shardwright.backups.control.primary_stream import PrimaryStream
from shardwright.backups.control.restore_samples import LARGEST_SAMPLE, SAMPLES
from shardwright.backups.control.snapshot_keys import NEVER, Batch, Row
from shardwright.errors import ApplyError
from shardwright.model.backup import RestoredKeys, ShardSnapshot
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import slot_of
from shardwright.model.wire import Command, Reply, ReplyError
from shardwright.ports import Transport
from shardwright.server.commands import as_owner_of, packed_restores, restore_in_pieces, restore_key
from shardwright.server.error_replies import RefusalReason, reason_of
from shardwright.server.replies import printable

MINUTE_MS = 60_000


class RestoreFailed(ApplyError):
    """``restore-failed``. `reply` has the refusal of a server, if a caller may need it."""

    reply = ""


@dataclass
class KeyWriter(ABC):
    """Writes keys to one primary.

    Attributes:
        shard: the primary's shard.
        transport: leads to the primary.
        lasting: how many keys without a time to live the snapshots had for it.
        fading: how many of those are hashes that end with their last field, by the `MINUTE_MS` in which they do.
        existing: how many keys the primary had already, and has kept.
        samples: database and name of some keys of the last snapshot, which the primary has accepted.
    """

    shard: ShardState
    transport: Transport
    lasting: int = 0
    fading: Counter[int] = field(default_factory=Counter)
    existing: int = 0
    samples: list[tuple[int, bytes]] = field(default_factory=list)
    _sampled: Counter[int] = field(default_factory=Counter)

    @abstractmethod
    def ask(self, commands: Sequence[Command], database: int) -> Sequence[Reply]:
        """Send commands about keys of the shard, and return the replies. For errors, see `ask_servers.ask`."""

    @abstractmethod
    def write(self, database: int, rows: Sequence[Row]) -> int:
        """Send keys, and return the number of bytes. For errors, see `KeyCopy.write`."""

    @abstractmethod
    def write_large(self, database: int, key: bytes, expires: bytes, dump: LargeDump) -> None:
        """Send one key, and wait for the reply. Its value is no sample. For errors, see `KeyCopy.write`."""

    def finish(self) -> None:
        """Wait until the shard has all keys of a snapshot. For errors, see `KeyCopy.write`."""
        self._sampled.clear()

    def _sample(self, database: int, key: bytes, value: bytes) -> None:
        if self._sampled[value[0]] < SAMPLES and len(value) < LARGEST_SAMPLE:
            self._sampled[value[0]] += 1
            self.samples.append((database, key))


@dataclass(kw_only=True)
class HiddenKeyWriter(KeyWriter):
    """Writes keys of slots that have no owner yet, so that no client can see them. Calls `check` before each batch."""

    check: Callable[[], object]

    def ask(self, commands: Sequence[Command], database: int) -> Sequence[Reply]:
        """See `KeyWriter.ask`."""
        seat = self.shard.primary
        *_, done = ask(self.transport, seat, *as_owner_of(self.shard.slots, commands), database=database)
        assert isinstance(done, list)
        for reply in done:
            if isinstance(reply, ReplyError):
                raise failed(f"{seat} rejects keys of the lost slots: {printable(reply.message)}", reply.message)
        assert isinstance(done[1], list)
        return done[1]

    def write(self, database: int, rows: Sequence[Row]) -> int:
        """See `KeyWriter.write`."""
        self.check()
        self.ask([restore_key(*row) for row in rows], database)
        for key, _, value in rows:
            self._sample(database, key, value)
        return sum(len(key) + len(value) for key, _, value in rows)

    def write_large(self, database: int, key: bytes, expires: bytes, dump: LargeDump) -> None:
        """See `KeyWriter.write_large`. The transaction that hides the key needs the whole value."""
        self.write(database, [(key, expires, b"".join(dump.pieces()))])


@dataclass(kw_only=True)
class StreamKeyWriter(KeyWriter):
    """Writes keys to the owner of their slots through `stream`. Keys that exist stay, unless `replace` is set."""

    stream: PrimaryStream
    replace: bool
    _sent: Sequence[Row] = ()

    def ask(self, commands: Sequence[Command], database: int) -> Sequence[Reply]:
        """See `KeyWriter.ask`."""
        return ask(self.transport, self.shard.primary, *commands, database=database)

    def write(self, database: int, rows: Sequence[Row]) -> int:
        """See `KeyWriter.write`."""
        self._confirm()
        self._sent = rows
        return self.stream.send(database, packed_restores(rows, replace=self.replace))

    def write_large(self, database: int, key: bytes, expires: bytes, dump: LargeDump) -> None:
        """See `KeyWriter.write_large`."""
        self._confirm()
        pieces = restore_in_pieces(key, expires, dump.length, dump.pieces(), replace=self.replace)
        self.stream.send_pieces(database, pieces, dump.length)
        if (reply := self.stream.replies()[0]) != b"+OK":
            self._note_refusal(key, reply)

    def finish(self) -> None:
        """Wait until the primary and its replicas have all keys. For errors, see `KeyCopy.write`."""
        self._confirm()
        self.stream.await_replicas()
        self.stream.close()  # a server may drop idle clients while the next snapshot loads
        super().finish()

    def _confirm(self) -> None:
        for (key, _, value), reply in zip(self._sent, self.stream.replies(), strict=False):
            if reply == b"+OK":
                self._sample(self.stream.database, key, value)
            else:
                self._note_refusal(key, reply)
        self._sent = ()

    def _note_refusal(self, key: bytes, reply: bytes) -> None:
        text = printable(reply[1:].decode("utf-8", "replace"))
        if reason_of(text) is not RefusalReason.KEY_EXISTS:
            raise failed(f"{self.shard.primary} rejects the key {key[:100]!r}: {text}", text)
        self.existing += 1


@dataclass
class KeyCopy:
    """Copies the keys of one snapshot, with their times to live.

    Keys in slots that the snapshot's shard did not own are left out: no client could read them, and another snapshot may
    have their real values.

    Attributes:
        snapshot: its entry in the manifest.
        sent: called after each batch, with the keys so far and the bytes of that batch.
    """

    snapshot: ShardSnapshot
    sent: Callable[[int, int], object]
    _read: int = 0
    _lasting: int = 0
    _ended: int = 0
    _written: int = 0
    _existing: int = 0

    def write(self, batches: Iterable[Batch], writers: Sequence[KeyWriter]) -> None:
        """Write all keys of the snapshot, or the next part of them. There is one writer for each primary.

        Raises:
            ApplyError: ``restore-failed``: a server does not answer, or refuses a key.
        """
        owner = {slot: n for n, writer in enumerate(writers) for slot in writer.shard.slots & self.snapshot.slots}
        existing = sum(writer.existing for writer in writers)
        for writer in writers:
            writer.samples.clear()
        for batch in batches:
            shares: list[list[Row]] = [[] for _ in range(len(writers) + 1)]
            for row in batch.rows:
                shares[owner.get(slot_of(row[0]), -1)].append(row)
            self._read += len(batch.rows)
            self._ended += [*batch.fading.values()].count(0)
            self._lasting += [expires for _, expires, _ in shares[-1]].count(NEVER)
            sizes = [self._send(writer, batch, rows) for writer, rows in zip(writers, shares, strict=False)]
            self.sent(self._read, sum(sizes))
        for writer in writers:
            writer.finish()
        self._existing += sum(writer.existing for writer in writers) - existing

    def result(self) -> RestoredKeys:
        """Return the counts, after all keys were written.

        Raises:
            ApplyError: ``restore-failed``: the snapshot had fewer keys than its manifest says.
        """
        if not self.snapshot.counted:
            return RestoredKeys(self._written, self._existing, self._ended)
        counts = self.snapshot.counts
        wanted = counts.keys - counts.expiring
        if self._lasting < wanted:
            found = f"{self._lasting:,} keys without a time to live"
            raise failed(f"{self.snapshot.file} has {found}, and its manifest says {wanted:,}")
        return RestoredKeys(self._written, self._existing, max(0, counts.keys - self._read) + self._ended)

    def _send(self, writer: KeyWriter, batch: Batch, rows: list[Row]) -> int:
        lasting = [expires for _, expires, _ in rows].count(NEVER)
        writer.lasting += lasting
        self._lasting += lasting
        if batch.fading:
            ends = (batch.fading[key] for key, expires, _ in rows if expires == NEVER and key in batch.fading)
            writer.fading.update(end // MINUTE_MS for end in ends)
            rows = [row for row in rows if batch.fading.get(row[0]) != 0]
        self._written += len(rows)
        if not rows:
            return 0
        if batch.large is None:
            return writer.write(batch.database, rows)
        key, expires, _ = rows[0]
        writer.write_large(batch.database, key, expires, batch.large)
        return batch.large.length


def failed(text: str, reply: str = "") -> RestoreFailed:
    """Return the error for a restore that fails partway."""
    hint = f"fix that, and run the same command again to continue. To see the servers: shardwright status {ENVIRONMENT}"
    error = RestoreFailed("restore-failed", text, hint=hint)
    error.reply = reply
    return error
