"""Digests of batches on real servers: they prove equal keys, never unequal ones, and keep each call short."""

from contextlib import ExitStack
from itertools import product

import pytest
import redis
from tests.kit.engines.modules import build_module
from tests.kit.engines.releases import each_release, release_or_skip
from tests.kit.imports.importing import LATER, old_server
from tests.kit.loopback.servers import bundled_binary

from shardwright.members.replication.control.batch_digests import BatchDigests, KeyPage, scan

pytestmark = [pytest.mark.engine, pytest.mark.independent]

ALIKE = [
    ("MSET a xy b z", "MSET a x b yz"),
    ("MSET a x b y", "MSET a y b x"),
    ("SET a x", "SET b x"),
    ("SET a x; SET b ", "SET a x"),
    (f"SET a x PXAT {LATER}; SET b x", f"SET a x; SET b x PXAT {LATER}"),
    (f"SET a x PXAT {LATER}", f"SET a x PXAT {LATER + 1}"),
    ("SETRANGE a 5000 x", "SETRANGE a 5000 y"),
    ("SETRANGE a 65535 x", "SETRANGE a 65535 y"),
    ("SET a x", "RPUSH a x"),
    ("RPUSH a xy z", "RPUSH a x yz"),
    ("RPUSH a x y", "RPUSH a y x"),
    ("RPUSH a x y; RPUSH b z", "RPUSH a x; RPUSH b y z"),
    ("RPUSH a x", "SADD a x"),
    ("RPUSH a x y", "HSET a x y"),
    ("SADD a x y", "SADD a x z"),
    ("HSET a f x g y", "HSET a f y g x"),
    ("HSET a fx y", "HSET a f xy"),
    ("ZADD a 0.1 x", "ZADD a 0.10000000000000002 x"),
    ("ZADD a inf x", "ZADD a -inf x"),
    ("ZADD a 1e30 x", "ZADD a 2e30 x"),
]
"""Commands for two servers, whose keys `a` and `b` then differ only a little."""
FIELD_TTLS = [
    (f"HSET a f x g x; HPEXPIREAT a {LATER} FIELDS 1 f", f"HSET a f x g x{other}")
    for other in ("", f"; HPEXPIREAT a {LATER} FIELDS 1 g", f"; HPEXPIREAT a {LATER + 1} FIELDS 1 f")
]


def written(server, commands):
    server.execute_command("FLUSHALL")
    for command in commands.split("; "):
        server.execute_command(*command.split(" "))


def verdict(digests, keys, first, second, *, are_strings=False):
    command = digests.command(keys, are_strings=are_strings)
    return digests.verdict(keys, first.execute_command(*command), second.execute_command(*command))


@pytest.fixture
def start(tmp_path):
    """Starts a server with a binary and settings."""
    with ExitStack() as running:
        names = iter(range(9))
        yield lambda binary, **settings: running.enter_context(
            old_server(tmp_path / str(next(names)), binary, **settings)
        )


@each_release
def test_keys_that_differ_only_a_little_are_never_proved(start, binary):
    first, second, keys = start(binary), start(binary), [b"a", b"b"]
    has_field_ttls = first.execute_command("COMMAND", "INFO", "HPEXPIREAT") != [None]
    for original, copy in ALIKE + FIELD_TTLS * has_field_ttls:
        written(first, original)
        written(second, original)
        assert verdict(BatchDigests(9999, sorts=True), keys, first, second) == (2, [], 0), original
        written(second, copy)
        for sorts, are_strings in product((False, True), repeat=2):
            found = verdict(BatchDigests(9999, sorts), keys, first, second, are_strings=are_strings)
            assert found == (2, keys, 0), (original, copy)


def test_only_the_group_of_an_unequal_key_and_what_is_left_out_need_a_closer_look(start, tmp_path):
    module = str(build_module(tmp_path / "tally.so"))
    first, second = (start(bundled_binary(), loadmodule=module) for _ in range(2))
    strings = [b"", *(b"\xff\x00\n %d" % n for n in range(600))]
    for server in (first, second):
        written(server, "SETRANGE large 65536 x; XADD stream 1-1 f x; TALLY.ADD module; TALLY.ADD timed")
        server.execute_command("RPUSH", "long", *range(257))
        server.execute_command("MSET", *(word for key in strings for word in (key, key)))
    page = KeyPage.of(first.execute_command(*scan(b"0", 9999, finds_strings=True)))
    assert (page.cursor, {*page.strings}) == (b"0", {*strings, b"large"})
    assert {*page.others} == {b"stream", b"module", b"timed", b"long"}

    left_out = [b"large", b"stream", b"long"]
    keys = [b"timed", *strings, b"module", b"gone", *left_out]
    assert verdict(BatchDigests(9999), keys, first, second) == (len(keys), left_out, 2)
    second.execute_command("APPEND", keys[120], "x")
    second.execute_command("PEXPIREAT", "timed", LATER)
    assert verdict(BatchDigests(9999), keys, first, second) == (len(keys), keys[:50] + keys[100:150] + left_out, 1)


def test_a_call_ends_with_its_budget_and_keys_that_it_may_not_read_are_not_proved(start):
    server, keys = start(bundled_binary()), [b"%d" % n for n in range(200)]
    for key in keys:
        server.execute_command("SETRANGE", key, 59_999, "x")
    assert verdict(BatchDigests(4000), keys, server, server) == (10, [], 0)
    assert verdict(BatchDigests(1), keys, server, server) == (1, [], 0)
    server.execute_command("ACL", "SETUSER", "default", "-pexpiretime")
    with pytest.raises(redis.ResponseError):
        server.execute_command("PEXPIRETIME", keys[0])
    assert verdict(BatchDigests(4000), keys, server, server) == (50, keys[:50], 0)


def test_other_orders_and_encodings_are_proved_from_the_second_batch_on(start):
    first, second = start(release_or_skip("redis", "7.0")), start(bundled_binary())
    members = [b"m%d" % n for n in range(200)]
    for server, words in ((first, members), (second, members[::-1])):
        server.execute_command("SADD", "set", *words)
        server.execute_command("HSET", "hash", *(part for word in words for part in (word, word * 30)))
        server.execute_command("ZADD", "zset", "0.1", "a", "1e-300", "b", "inf", "c")
    digests, keys = BatchDigests(9999), [b"set", b"hash", b"zset"]
    assert [verdict(digests, keys, first, second).unproved for _ in range(2)] == [keys, []]
