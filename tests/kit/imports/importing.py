"""Data for imports, and a reading of whole servers with redis-py to judge them."""

from __future__ import annotations

import random
import shutil
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import redis
from tests.kit.loopback.servers import Servers
from tests.kit.ports import block

LATER = int(time.time() + 86_400) * 1000
_LONG_AGO = int(time.time() - 1800) * 1000
LIBRARY = "#!lua name=greeting\nredis.register_function('greet', function() return 'hello' end)"


def raw(address: str, port: int, password: str | None = None, database: int = 0) -> redis.Redis:
    """A client that returns replies as the server sends them."""
    client = redis.Redis(address, port, database, password, socket_timeout=120, protocol=2)
    client.response_callbacks.clear()
    return client


@contextmanager
def old_server(directory: Path, binary: Path, **settings: str) -> Iterator[redis.Redis]:
    """A single server that shardwright did not deploy."""
    with block(1) as ports, Servers(directory, ports, binary=binary, settings={"cluster-enabled": "no", **settings}):
        yield raw("127.0.0.1", ports[0], settings.get("requirepass"))


def in_database(server: redis.Redis, database: int) -> redis.Redis:
    """A client for another database of the same server."""
    login = server.get_connection_kwargs()
    return raw(login["host"], login["port"], login["password"], database)


def saved(server: redis.Redis, file: Path) -> Path:
    """Save the server's snapshot as this file."""
    server.execute_command("SAVE")
    return Path(shutil.copy(Path(server.execute_command("CONFIG", "GET", "dir")[1].decode()) / "dump.rdb", file))


def fill(server: redis.Redis, prefix: str = "", *, field_ttls: bool = True, large: int = 3 << 20) -> None:
    """Write small and large keys of each type. The largest string has `large` bytes."""
    rng, pipeline = random.Random(prefix), server.pipeline(transaction=False)

    def send(command: str, key: str | bytes, *words: object) -> None:
        name = prefix.encode() + (key.encode() if isinstance(key, str) else key)
        pipeline.execute_command(*command.split(), name, *words)

    for n in range(1500):
        send("SET", f"string:{n}", rng.randbytes(n % 90), *(("PXAT", LATER + n) if n % 3 == 0 else ()))
    for key in (b"", b"\xff\x00\r\n", b"{tag}a b"):
        send("SET", key, -7)
    send("SET", "string:large", rng.randbytes(large), "PXAT", LATER)
    send("SET", "string:medium", rng.randbytes(100_000), "PXAT", 2**63 - 1)
    send("PFADD", "visitors", *range(3000))
    for name, length in (("small", 5), ("medium", 700), ("large", 5000)):
        words = [rng.randbytes(8) for _ in range(length)]
        send("RPUSH", f"list:{name}", *words)
        send("SADD", f"set:{name}", *words)
        send("SADD", f"numbers:{name}", *range(length))
        send("HSET", f"hash:{name}", *(part for word in words for part in (word, word * 2)))
        scores = ["inf", "-inf", "0.1", "1e-300", *(repr(rng.random()) for _ in words)]
        send("ZADD", f"zset:{name}", *(part for pair in zip(scores, words, strict=False) for part in pair))
        send("PEXPIREAT", f"zset:{name}", LATER)
        if field_ttls:
            send("HPEXPIREAT", f"hash:{name}", LATER + length, "FIELDS", 3, *words[:3])
        stream = f"stream:{name}"
        for n in range(1, length + 1):
            send("XADD", stream, f"{n}-{2**64 - 1}", "n", n, "word", words[n - 1])
        for group, read in (("idle", 0), ("slow", length - 1), ("quick", 2)):
            send("XGROUP CREATE", stream, group, 0)
            send("XGROUP CREATECONSUMER", stream, group, "spare")
            if read:
                send(f"XREADGROUP GROUP {group} worker COUNT {read} STREAMS", stream, ">")
        send("XCLAIM", stream, "slow", "rescuer", 0, f"4-{2**64 - 1}", "RETRYCOUNT", 9, "IDLE", 86_400_000)
        send("XACK", stream, "quick", f"2-{2**64 - 1}")
        send("XTRIM", stream, "MAXLEN", length - 1)  # these two stay pending
        send("XDEL", stream, f"3-{2**64 - 1}")
    send("XGROUP CREATE", "stream:new", "waiting", "$", "MKSTREAM")
    send("XADD", "stream:emptied", "5-5", "a", "b")
    send("XGROUP CREATE", "stream:emptied", "late", 0)
    send("XREADGROUP GROUP late worker STREAMS", "stream:emptied", ">")
    send("XTRIM", "stream:emptied", "MAXLEN", 0)
    pipeline.execute_command("FUNCTION", "LOAD", "REPLACE", LIBRARY)
    pipeline.execute()


def contents(servers: Iterable[redis.Redis]) -> dict[bytes, object]:
    """The type, TTL and value of each key of these servers, in the database of each client."""
    found: dict[bytes, object] = {}
    for server in servers:
        keys = server.execute_command("KEYS", "*")
        pipeline = server.pipeline(transaction=False)
        for key in keys:
            pipeline.execute_command("TYPE", key).execute_command("PEXPIRETIME", key).execute_command("GET", key)
        replies = iter(pipeline.execute(raise_on_error=False))
        for key, kind, expires, string in zip(keys, replies, replies, replies, strict=True):
            assert key not in found, key
            found[key] = kind, min(expires, 2**62), string if kind == b"string" else _value(server, kind, key)
    return found


def _value(server: redis.Redis, kind: bytes, key: bytes) -> object:
    ask = server.execute_command
    if kind == b"list":
        return ask("LRANGE", key, 0, -1)
    if kind == b"set":
        return set(ask("SMEMBERS", key))
    if kind == b"zset":
        return {member: float(score) for member, score in _named(ask("ZRANGE", key, 0, -1, "WITHSCORES")).items()}
    if kind == b"hash":
        fields = _named(ask("HGETALL", key))
        try:
            times = ask("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
        except redis.ResponseError:  # an engine whose fields can't expire
            times = [-1] * len(fields)
        return dict(zip(fields, zip(fields.values(), times, strict=True), strict=True))
    assert kind == b"stream", kind
    stream = _named(ask("XINFO", "STREAM", key, "FULL", "COUNT", 0))
    counters = [stream[name] for name in (b"last-generated-id", b"max-deleted-entry-id", b"entries-added")]
    return stream[b"entries"], counters, [_group(_named(group)) for group in stream[b"groups"]]


def _group(group: dict) -> object:
    """Of the time of a delivery, only whether it was long ago: a copy by commands may be off by a millisecond."""
    pending = [(id_, consumer, at < _LONG_AGO, tries) for id_, consumer, at, tries in group[b"pending"]]
    consumers = [_named(consumer)[b"name"] for consumer in group[b"consumers"]]
    return group[b"name"], group[b"last-delivered-id"], group[b"entries-read"], pending, consumers


def _named(words: list) -> dict:
    return dict(zip(words[::2], words[1::2], strict=True))
