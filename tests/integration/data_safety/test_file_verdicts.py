"""Our verdict on data files, and their repair. The judge is a plain server that loads a copy of them."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.integration.data_safety.data_files import SET, Fault, appended, call, changed, command, part, survey
from tests.kit.engines.releases import each_release, releases
from tests.kit.loopback.host_changes import sh
from tests.kit.waiting import wait_for

__all__ = ["sh"]

pytestmark = [pytest.mark.engine, pytest.mark.independent]
valkey = releases("valkey-9.1")

KEYS = {b"in-base": b"1", b"in-log": b"2"}


LARGE = command(b"SET", b"late", b"x" * 2_200_000)
MULTI, EXEC = command(b"MULTI"), command(b"EXEC")


@contextmanager
def plain_server(binary: Path, data: Path, *options: str) -> Iterator[redis.Redis | None]:
    """None if it ends instead of loading its files."""
    with tempfile.TemporaryDirectory() as scratch:
        socket = f"{scratch}/s"
        words = [binary, "--port", "0", "--unixsocket", socket, "--appendonly", "yes", "--save", "", *options]
        client = redis.Redis(unix_socket_path=socket, retry=Retry(NoBackoff(), 0))

        def answers() -> bool:
            try:
                return client.ping()
            except redis.ConnectionError:
                return False

        with subprocess.Popen(words, cwd=data, stdout=subprocess.DEVNULL) as server:
            try:
                wait_for(lambda: server.poll() is not None or answers(), "it has loaded its files, or ended")
                yield client if server.poll() is None else None
            finally:
                server.kill()


def loaded(binary: Path, data: Path, *options: str) -> dict[bytes, bytes] | None:
    with tempfile.TemporaryDirectory() as scratch:
        copy = shutil.copytree(data, Path(scratch, "data"))
        with plain_server(binary, copy, *options) as client:
            return client and {key: client.get(key) for key in client.scan_iter()}


def written(binary: Path, data: Path, *options: str) -> Path:
    """A directory with `KEYS` in an append-only file, and in a snapshot."""
    data.mkdir()
    with plain_server(binary, data, "--appendfsync", "always", *options) as client:
        client.set("in-base", 1)
        client.bgrewriteaof()
        wait_for(lambda: not client.info()["aof_rewrite_in_progress"], "it has rewritten its file")
        client.set("in-log", 2)
        client.save()
    return data


def damage(binary: Path, data: Path, settings: str = "appendonly yes") -> str:
    return "".join(line for line in survey(binary, data, settings) if line.startswith("damage "))


TORN = {
    "zeros": appended(bytes(300)),
    "many zeros": appended(bytes(200_000)),
    "a value, then zeros": appended(SET[:-4] + bytes(300)),
    "a value that zeros complete": appended(SET[:-4] + bytes(4)),
    "a large command": appended(LARGE[:-100]),
    "a large transaction": appended(MULTI + LARGE),
    "a transaction, then zeros": appended(MULTI + SET + bytes(80)),
    "an annotation, then zeros": appended(b"#TS:17" + bytes(2000)),
    "before an empty part": appended(SET[:9] + bytes(80), next_part=b""),
    "before a part of zeros": appended(bytes(80), next_part=bytes(80)),
}
OTHERS = {
    "intact": appended(b""),
    "zeros in the middle": appended(bytes(80) + SET),
    "zeros in the middle and at the end": appended(MULTI + bytes(80) + SET + bytes(80)),
    "text at the end": appended(b"hello\r\n"),
    "a wrong length": appended(SET.replace(b"$4", b"$2") + SET),
    "another line end": appended(SET[:-2] + b"??" + SET * 100),
    "torn before a part with writes": appended(SET[:9], next_part=SET),
    "a base that is cut": changed("base", lambda content: content[:-12]),
    "a base of zeros": changed("base", lambda content: bytes(len(content))),
    "a manifest that is cut": changed("manifest", lambda content: content[:-1]),
    "an empty manifest": changed("manifest", lambda _: b""),
    "a missing part": lambda data: part(data, "incr").unlink(),
    "a part that is not listed": lambda data: (data / "appendonlydir/appendonly.aof.9.incr.aof").write_text("?"),
    "a garbled snapshot beside it": lambda data: (data / "dump.rdb").write_text("?"),
}


def faulty(original: Path, faults: dict[str, Fault]) -> Iterator[tuple[str, Path]]:
    for name, fault in faults.items():
        data = shutil.copytree(original, original.with_name(name))
        fault(data)
        yield name, data


def contents(data: Path, pattern: str = "appendonlydir/*") -> bytes:
    return b"".join(file.read_bytes() for file in sorted(data.glob(pattern)))


@pytest.mark.sampled(1)
@each_release
def test_a_torn_end_is_no_damage_and_its_repair_keeps_every_byte(tmp_path: Path, binary: Path) -> None:
    original = written(binary, tmp_path / "original")
    for name, data in faulty(original, TORN):
        before, time = contents(data, "*/*.incr.aof"), part(data, "incr").stat().st_mtime_ns
        assert not damage(binary, data), name
        assert "bytes were moved to" in call("repair_aof", data, binary), name
        assert loaded(binary, data) == KEYS, name
        assert contents(data, "*/*.incr.aof") == contents(original, "*/*.incr.aof"), name
        assert contents(data, "*/*.incr.aof") + contents(data, "cut/*") == before, name
        assert part(data, "incr").stat().st_mtime_ns == time, name


@pytest.mark.sampled(1)
@each_release
@pytest.mark.parametrize("preamble", [pytest.param("yes", marks=pytest.mark.long), "no"])
def test_other_files_are_damaged_exactly_if_the_server_rejects_them(tmp_path, binary, preamble) -> None:
    ours, servers = {}, {}
    for name, data in faulty(written(binary, tmp_path / "original", "--aof-use-rdb-preamble", preamble), OTHERS):
        ours[name], servers[name] = bool(damage(binary, data)), loaded(binary, data) is None
        before = contents(data)
        assert (call("repair_aof", data, binary), contents(data)) == ("", before), name
    assert ours == servers


@valkey
@pytest.mark.parametrize("step", [29, pytest.param(1, marks=pytest.mark.long)])
def test_each_shell_repairs_a_transaction_that_is_torn_at_any_byte(tmp_path, binary, sh, step) -> None:
    data = written(binary, tmp_path / "data")
    log, transaction = part(data, "incr"), MULTI + SET + EXEC
    whole = log.read_bytes() + transaction
    for size in range(0, len(transaction), step):
        for zeros in (0, 100):
            whole += SET
            log.write_bytes(whole + transaction[:size] + bytes(zeros))
            call("repair_aof", data, binary, path=f"{sh}:/usr/bin:/bin")
            assert log.read_bytes() == whole, (size, zeros)
    assert len([*data.glob("cut/*")]) == 5


@valkey
def test_an_empty_base_is_damage_although_a_server_starts_without_its_keys(tmp_path: Path, binary: Path) -> None:
    data = written(binary, tmp_path / "data")
    part(data, "base").write_bytes(b"")
    assert loaded(binary, data) == {b"in-log": b"2"}
    assert damage(binary, data).endswith("base.rdb is empty")


@valkey
def test_the_repair_that_the_manual_names_keeps_what_came_before_the_damage(tmp_path: Path, binary: Path) -> None:
    data = written(binary, tmp_path / "data")
    appended(bytes(80) + SET)(data)
    subprocess.run([binary.with_name("valkey-check-aof"), "--fix", part(data, "incr")], input=b"y\n", check=True)
    assert (damage(binary, data), loaded(binary, data)) == ("", KEYS)


@valkey
def test_the_settings_decide_which_files_count(tmp_path: Path, binary: Path) -> None:
    data, snapshots = written(binary, tmp_path / "data"), "appendonly no\nsave 60 1"
    appended(SET[:9])(data)
    assert loaded(binary, data, "--aof-load-truncated", "no") is None
    assert "cut short" in damage(binary, data, "appendonly yes\naof-load-truncated no")

    # The append-only file is left over from an earlier persistence.
    part(data, "base").write_text("?")
    for file in data.glob("appendonlydir/*"):
        os.utime(file, (1000, 1000))
    assert loaded(binary, data, "--appendonly", "no") == KEYS
    assert not [line for line in survey(binary, data, snapshots) if line.startswith(("damage", "now aof"))]
    os.truncate(data / "dump.rdb", 100)
    assert loaded(binary, data, "--appendonly", "no") is None
    assert damage(binary, data, snapshots).startswith("damage dump.rdb")


@each_release
def test_a_snapshot_with_an_unknown_signature_is_neither_damaged_nor_empty(tmp_path: Path, binary: Path) -> None:
    (tmp_path / "dump.rdb").write_bytes(b"VCS\1\1\0\0\0\0" + b"\xff" * 100)
    assert not damage(binary, tmp_path)
    assert call("eval", f"is_blank {tmp_path}/dump.rdb || echo may have keys") == "may have keys\n"


@valkey
def test_large_files_are_not_read_if_they_are_as_a_clean_stop_left_them(tmp_path: Path, binary: Path) -> None:
    """The damage shows whether they were read."""
    data = written(binary, tmp_path / "data")
    appended(b"?" + LARGE * 8)(data)
    call("seal_files", data)
    assert not damage(binary, data)
    (data / ".shardwright-running").touch()
    assert damage(binary, data)
    (data / ".shardwright-running").unlink()
    os.utime(part(data, "incr"), (1000, 1000))
    assert damage(binary, data)
