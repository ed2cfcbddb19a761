"""A large value passes from the throw-away server to a primary in pieces. Both are stand-ins here."""

import io
import random
import tracemalloc
from hashlib import sha256
from types import SimpleNamespace

import pytest

from shardwright.adapters.command_stream import CommandStream
from shardwright.backups.control.large_dump import PIECE, large_dump
from shardwright.backups.control.primary_stream import PrimaryStream
from shardwright.backups.control.restore_keys import StreamKeyWriter, failed
from shardwright.backups.crc64 import crc64
from shardwright.errors import ApplyError, ObservationError

KEY = b"a key with $0\r\n"


class Server(io.BytesIO):
    """A socket that answers with its content, and keeps only a digest of what it is sent."""

    def __init__(self, replies):
        super().__init__(replies)
        self.received = sha256()

    def settimeout(self, _seconds):
        pass

    def send(self, data):
        self.received.update(data)
        return len(data)

    sendall = send

    def recv(self, _most):
        return self.readline()

    def makefile(self, _mode):
        return self

    def open_stream(self, _timeout):
        return self


def dump_of(value, label):
    text = b"\0" + value + label.to_bytes(2, "little")
    return text + crc64(text).to_bytes(8, "little")


def bulk(word):
    return b"$%d\r\n%b\r\n" % (len(word), word)


def copy(source, primary, *, replace=False):
    shard = SimpleNamespace(primary="cache-1:6379", replicas=())
    stream = PrimaryStream(shard, CommandStream(lambda: primary), failed)
    writer = StreamKeyWriter(shard, None, stream=stream, replace=replace)
    with large_dump(source, 0, KEY) as dump:
        writer.write_large(0, KEY, b"0", dump)
    return writer


@pytest.mark.parametrize("length", [1, PIECE - 1, PIECE, PIECE + 1, 10 * PIECE])
@pytest.mark.parametrize(("label", "sent_label", "replace"), [(80, 11, False), (12, 12, True)])
def test_the_primary_gets_one_command_with_the_whole_value(length, label, sent_label, replace):
    value = random.Random(length).randbytes(length)
    source, primary = Server(b"+OK\r\n" + bulk(dump_of(value, label))), Server(b"+OK\r\n")
    tracemalloc.start()
    try:
        copy(source, primary, replace=replace)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    words = [b"RESTORE", KEY, b"0", dump_of(value, sent_label), b"ABSTTL", *[b"REPLACE"] * replace]
    assert primary.received.digest() == sha256(b"*%d\r\n" % len(words) + b"".join(map(bulk, words))).digest()
    assert peak < 4 * PIECE


def test_a_key_that_exists_is_counted_and_another_refusal_is_an_error():
    replies = b"+OK\r\n" + bulk(dump_of(b"value", 11))
    assert copy(Server(replies), Server(b"-BUSYKEY Target key name already exists.\r\n")).existing == 1
    with pytest.raises(ApplyError, match=r"rejects the key .*OOM"):
        copy(Server(replies), Server(b"-OOM command not allowed\r\n"))


def test_a_key_that_has_expired_has_no_value():
    with large_dump(Server(b"+OK\r\n$-1\r\n"), 0, KEY) as dump:
        assert dump is None


@pytest.mark.parametrize("replies", [b"", b"+OK\r\n-ERR no\r\n", b"-ERR no\r\n$-1\r\n", b"+OK\r\n$100\r\ncut off"])
def test_a_fault_of_the_throw_away_server_is_not_blamed_on_the_primary(replies):
    with pytest.raises(ObservationError, match="throw-away server, asked for DUMP"):
        copy(Server(replies), Server(b"+OK\r\n"))
