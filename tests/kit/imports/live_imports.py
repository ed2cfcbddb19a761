"""For imports from running servers: deployments to import into, the command as a process, and a seeded writer."""

from __future__ import annotations

import os
import random
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import redis
from redis.crc import key_slot
from tests.kit.backups.commands import PASSWORD, Site
from tests.kit.imports.importing import LATER, contents, raw
from tests.kit.loopback.clusters import lab
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.projects.environments import SHARDWRIGHT
from tests.kit.waiting import wait_for

CUT_OVER = ("--cut-over", "--allow", "fences-source")
_SINGLE = """\
name: into-{port}
mode: standalone
engine: valkey
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: [{port}]}}]
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""
_SENTINEL = """\
port {port}
bind 127.0.0.1
requirepass {own_password}
sentinel monitor cache 127.0.0.1 {primary} 1
sentinel auth-pass cache {password}
sentinel down-after-milliseconds cache 3000
sentinel failover-timeout cache 10000
"""
_TRANSFER = """
redis.call('DECRBY', KEYS[1], ARGV[1])
redis.call('SET', KEYS[3], redis.call('TIME')[2])
return redis.call('INCRBY', KEYS[2], ARGV[1])
"""
_SIGNALLED = """
import os, pkgutil, signal, sys
from shardwright.frontends.cli import main

name, place = sys.argv.pop(1), sys.argv.pop(1)
owner, _, method = place.rpartition(".")
owner = pkgutil.resolve_name(f"shardwright.{owner}")
original = getattr(owner, method)

def signalled(*arguments, **options):
    result = original(*arguments, **options)
    os.kill(os.getpid(), signal.Signals[name])
    return result

setattr(owner, method, signalled)
signal.signal(signal.SIGHUP, signal.SIG_DFL)
main()
"""


class Command:
    """A run of shardwright in the background. Its output goes to a file."""

    def __init__(self, directory: Path, words: Sequence[str], environ: Mapping[str, str]) -> None:
        self._file = directory / f"output-{len([*directory.glob('output-*')])}"
        with self._file.open("w") as out:
            self.process = subprocess.Popen(words, stdout=out, stderr=out, cwd=directory, env=environ)

    @property
    def output(self) -> str:
        return self._file.read_text()

    def says(self, words: str, times: int = 1) -> None:
        """Wait until it has printed these words so often."""
        wait_for(lambda: self.output.count(words) >= times or self.process.poll() is not None, words, 240)
        assert self.output.count(words) >= times, self.output

    def ends(self, exit_code: int = 0) -> str:
        """Wait for its end, and return its output."""
        assert self.process.wait(600) == exit_code, self.output
        return self.output

    def kill(self) -> None:
        self.process.kill()
        self.process.wait(10)


class Into:
    """A deployment that gets an import."""

    def __init__(self, directory: Path, ports: Sequence[int]) -> None:
        self.directory, self.ports = directory, ports
        self.environ = {**os.environ, "SHARDWRIGHT_PASSWORD": PASSWORD, "TMPDIR": str(directory)}
        self.commands: list[Command] = []

    def run(self, *words: object) -> Command:
        return self._start(SHARDWRIGHT, *words)

    def signalled(self, name: str, after: str, source: object, *options: object) -> Command:
        """An import that gets this signal when a method first returns, such as ``imports.control.target.Target.mark``."""
        return self._start(sys.executable, "-c", _SIGNALLED, name, after, "import", ".", "--from", source, *options)

    def _start(self, *words: object) -> Command:
        self.commands.append(Command(self.directory, [*map(str, words)], self.environ))
        return self.commands[-1]

    def imports(self, url: str, *options: object) -> Command:
        return self.run("import", ".", "--from", url, *options)

    def primaries(self, database: int = 0) -> list[redis.Redis]:
        clients = [raw("127.0.0.1", port, PASSWORD, database) for port in self.ports]
        return [client for client in clients if client.execute_command("ROLE")[0] == b"master"]

    def is_marked(self) -> bool:
        return any(b"shardwright_import" in row for row in self.primaries()[0].execute_command("FUNCTION", "LIST"))


@contextmanager
def deployment(directory: Path, shards: int = 0, replicas: int = 0, **settings: str) -> Iterator[Into]:
    """The bundled Valkey: a cluster; without `shards`, a single server with these `settings`."""
    directory.mkdir()
    with _cluster(directory, shards, replicas) if shards else _single(directory, settings) as ports:
        into = Into(directory, ports)
        try:
            yield into
        finally:
            for command in into.commands:
                command.kill()


@contextmanager
def _cluster(directory: Path, shards: int, replicas: int) -> Iterator[list[int]]:
    with lab(directory / "servers", shards * (1 + replicas), replicas=replicas, password=PASSWORD) as made:
        Site(made, directory, f"into-{made.ports[0]}", replicas)
        yield made.ports


@contextmanager
def _single(directory: Path, settings: Mapping[str, str]) -> Iterator[list[int]]:
    with (
        block(1) as ports,
        Servers(directory / "servers", ports, settings={"cluster-enabled": "no", **settings}, password=PASSWORD),
    ):
        (directory / "cluster.yml").write_text(_SINGLE.format(port=ports[0]))
        yield [*ports]


@contextmanager
def sentinel_of(directory: Path, port: int, primary: int, password: str, own_password: str) -> Iterator[redis.Redis]:
    """One Sentinel, as a user sets it up, that knows the replica of the primary ``cache``."""
    file = directory / "sentinel.conf"
    file.write_text(_SENTINEL.format(port=port, primary=primary, password=password, own_password=own_password))
    process = subprocess.Popen([bundled_binary(), file, "--sentinel"], stdout=subprocess.DEVNULL, cwd=directory)
    client = raw("127.0.0.1", port, own_password)

    def knows_replica() -> bool:
        with suppress(redis.ConnectionError):
            return any(b"ok" in row for row in client.execute_command("SENTINEL", "REPLICAS", "cache"))
        return False

    try:
        wait_for(knows_replica, "the Sentinel")
        yield client
    finally:
        process.kill()
        process.wait(10)


def lasting(servers: Sequence[redis.Redis]) -> dict[bytes, object]:
    """The contents, once the keys that expire during a test are gone."""
    wait_for(lambda: not any(server.execute_command("KEYS", "~*") for server in servers), "keys expire")
    return contents(servers)


class Writer:
    """Writes with a seed until the source refuses, and counts what was acknowledged.

    Each round ends with a number in one of the lists ``{N}journal``. Keys that expire soon begin with ``~``.

    Args:
        primaries: of the source. With several, the keys of a command share a hash tag; with one, they do not.
    """

    TAGS = 12

    def __init__(self, primaries: Sequence[redis.Redis], seed: int = 31, pause: float = 0.005) -> None:
        self._rng, self._pause = random.Random(seed), pause
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._has_tags = len(primaries) > 1
        self._owners = [_owner(primaries, b"{%d}" % tag) for tag in range(self.TAGS)]
        self._has_field_ttls = primaries[0].execute_command("COMMAND", "INFO", "HPEXPIREAT") != [None]
        self.acknowledged: dict[bytes, list[bytes]] = {}
        self.rounds = 0
        self.refusal: Exception | None = None

    def __enter__(self) -> Writer:
        for tag, owner in enumerate(self._owners):
            owner.execute_command("XGROUP", "CREATE", f"{{{tag}}}events", "workers", "$", "MKSTREAM")
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def goes_on(self, rounds: int = 50) -> None:
        """Wait for so many more rounds."""
        wanted = self.rounds + rounds
        wait_for(lambda: self.rounds >= wanted or self.refusal, "the writer")
        assert self.refusal is None

    def was_fenced(self) -> bool:
        self._thread.join(60)
        return "NOREPLICAS" in str(self.refusal)

    def _run(self) -> None:
        try:
            while not self._stop.wait(self._pause):
                tag = self._rng.randrange(self.TAGS)
                send, journal = self._owners[tag].execute_command, b"{%d}journal" % tag
                self._write(tag, send)
                send("RPUSH", journal, self.rounds)
                self.acknowledged.setdefault(journal, []).append(b"%d" % self.rounds)
                self.rounds += 1
        except redis.RedisError as error:
            self.refusal = error

    def _write(self, tag: int, send: Callable[..., object]) -> None:
        rng, n, events = self._rng, self.rounds, f"{{{tag}}}events"

        def key(kind: str) -> str:
            return f"{kind}:{rng.randrange(8)}:" + (f"{{{tag}}}" if self._has_tags else str(tag))

        def transaction() -> None:
            pipeline = self._owners[tag].pipeline()
            pipeline.execute_command("LPUSH", key("list"), n, -n)
            pipeline.execute_command("LMOVE", key("list"), key("list"), "LEFT", "RIGHT")
            pipeline.execute_command("HINCRBY", key("hash"), "total", n).execute()

        def rename() -> None:
            send("SET", old := key("old"), n, "PXAT", LATER + n)
            send("RENAME", old, key("text"))

        def consume() -> None:
            send("XADD", events, "MAXLEN", "~", 300, "*", "round", n)
            reply = send("XREADGROUP", "GROUP", "workers", f"worker-{n % 3}", "COUNT", 1, "STREAMS", events, ">")
            if n % 2:
                send("XACK", events, "workers", reply[0][1][0][0])

        def fields() -> None:
            send("HSET", name := key("hash"), f"field-{n % 20}", n)
            if self._has_field_ttls:
                send("HPEXPIREAT", name, LATER + n, "FIELDS", 1, f"field-{n % 20}")

        writes = (
            *(transaction, rename, consume, consume, fields),
            lambda: send("MSET", key("text"), n, key("text"), rng.randbytes(40), key("text"), ""),
            lambda: send("DEL", key("text"), key("set")),
            lambda: send("COPY", key("zset"), key("copy"), "REPLACE"),
            lambda: send("SADD", key("set"), *rng.sample(range(99), 5)),
            lambda: send("SPOP", key("set")),
            lambda: send("SUNIONSTORE", key("set"), key("set"), key("set")),
            lambda: send("ZINCRBY", key("zset"), rng.random(), n % 30),
            lambda: send("ZUNIONSTORE", key("zset"), 2, key("zset"), key("set"), "AGGREGATE", "MAX"),
            lambda: send("SORT", key("set"), "STORE", key("list")),
            lambda: send("EVAL", _TRANSFER, 3, key("account"), key("account"), key("text"), n),
            lambda: send("PEXPIREAT", key("text"), LATER + n),
            lambda: send("PERSIST", key("text")),
            lambda: send("SET", f"~{key('lock')}", n, "PX", rng.randrange(1, 400)),
            lambda: send("PFADD", key("visitors"), n),
        )
        rng.choice(writes)()

    def assert_kept(self, found: Mapping[bytes, object]) -> None:
        """The journals have each acknowledged round, and no other."""
        assert self.rounds > 0
        assert {journal: found[journal][2] for journal in self.acknowledged} == self.acknowledged


def _owner(primaries: Sequence[redis.Redis], key: bytes) -> redis.Redis:
    if len(primaries) == 1:
        return primaries[0]
    slot = key_slot(key)
    port = next(row[2][1] for row in primaries[0].execute_command("CLUSTER", "SLOTS") if row[0] <= slot <= row[1])
    return next(client for client in primaries if port_of(client) == port)


def port_of(client: redis.Redis) -> int:
    return client.connection_pool.connection_kwargs["port"]


def url_of(*clients: redis.Redis) -> str:
    return "redis://" + ",".join(f"127.0.0.1:{port_of(client)}" for client in clients)
