"""Files aside, read by a real shell and loaded by the bundled engine: which ones count, and what can be wrong with them."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from tests.kit.engines.releases import release_or_skip
from tests.kit.imports.importing import old_server, saved
from tests.kit.loopback.servers import bundled_binary

from shardwright.app.imports.kept_files import KeptFiles
from shardwright.app.imports.unreceived_writes import drop_other_keys, names_written_last
from shardwright.errors import PlanError
from shardwright.model.kept_set import KeptSet

KEPT = KeptSet("h1:6379", "20260314T021500Z")
SET = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"
PART = "appendonlydir/appendonly.aof.1.incr.aof"


class Member:
    """A data directory with one set."""

    def __init__(self, folder: Path, writes: bytes = SET, facts: str = "aof 1 2 3 4 5\n") -> None:
        self.data, self.copy = str(folder / "it's data"), folder
        self.set = Path(self.data, "aside", KEPT.time)
        (self.set / "appendonlydir").mkdir(parents=True)
        (self.set / "appendonlydir/appendonly.aof.manifest").write_text(f"file {Path(PART).name} seq 1 type i\n")
        (self.set / PART).write_bytes(writes)
        (self.set / "dump.rdb").write_bytes(b"REDIS")
        (self.set / "facts").write_text(facts)

    def run(self, command, *, changes):
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        return (done.stdout + done.stderr).splitlines()

    def value(self) -> bytes:
        files = KeptFiles(KEPT, self)
        files.fetch(self.copy, id)
        with files.loaded(self.copy, Path(bundled_binary()), ()) as source:
            return source.ask(("GET", "k"))[0]


@pytest.mark.parametrize("facts", ["rdb 1\n", "aof 1 2 3 4 5\nstale\n"])
def test_an_outdated_append_only_file_does_not_count(tmp_path, facts):
    assert KeptFiles(KEPT, Member(tmp_path, facts=facts)).sizes == {"dump.rdb": 5}


def test_a_set_that_is_gone_is_named(tmp_path):
    with pytest.raises(PlanError, match="h1:6379/aside/20200101T000000Z can't be used"):
        KeptFiles(KeptSet("h1:6379", "20200101T000000Z"), Member(tmp_path))


def test_a_file_that_is_deleted_meanwhile_does_not_pass_for_empty(tmp_path):
    files = KeptFiles(KEPT, member := Member(tmp_path))
    (member.set / PART).unlink()
    with pytest.raises(PlanError, match="0 bytes of appendonlydir"):
        files.fetch(tmp_path, id)


@pytest.mark.engine
@pytest.mark.parametrize("end", [bytes(5000), SET[:9] + bytes(50)], ids=["zeros", "half a command"])
def test_what_a_power_cut_leaves_is_loaded(tmp_path, end):
    assert Member(tmp_path, SET + end).value() == b"v"


@pytest.mark.engine
@pytest.mark.parametrize(
    "middle", [b"garbage\r\n", b"*2\r\n$6\r\nMODULE\r\n$4\r\nLIST\r\n"], ids=["damage", "no write"]
)
def test_anything_else_is_refused(tmp_path, middle):
    with pytest.raises(PlanError, match="can't be loaded; the engine on this machine says"):
        Member(tmp_path, SET + middle + SET).value()


def logged(*commands: str) -> bytes:
    """These commands as an append-only file has them."""
    lines = []
    for words in map(str.split, commands):
        lines += [f"*{len(words)}", *(f"${len(word)}\r\n{word}" for word in words)]
    return "".join(f"{line}\r\n" for line in lines).encode()


EARLY, LATE = logged("SET early 1", "SET both 1"), logged("MSET late 2 both 2", "HSET hash field 2")


def keys_after_the_cut(folder: Path, writes: bytes, unreceived: int) -> set[bytes] | None:
    member = Member(folder, writes)
    (member.set / "replaced").write_text(f"unreceived {unreceived}\n")
    files = KeptFiles(KEPT, member)
    files.fetch(folder, id)
    with files.loaded(folder, Path(bundled_binary()), ()) as source:
        names = names_written_last(folder, files.unreceived)
        if names is None:
            return None
        drop_other_keys(source, names)
        return {key for database in (0, 1) for key in source.ask(("KEYS", "*"), database=database)[0]}


@pytest.mark.engine
@pytest.mark.parametrize(
    ("writes", "unreceived", "keys"),
    [
        pytest.param(EARLY + LATE, len(LATE), "late both hash", id="exactly"),
        pytest.param(EARLY + LATE, len(EARLY + LATE) - 1, "early late both hash", id="a part of a command"),
        pytest.param(EARLY + logged("SET x 2") + b"#TS:1700000000\r\n" * 9, 27, "x", id="annotations"),
        pytest.param(EARLY + logged("SET x 2", "SELECT 1", "SET y 2"), 28, "x y", id="databases"),
        pytest.param(EARLY + LATE + SET[:9], len(LATE), "late both hash", id="half a command"),
        pytest.param(LATE, len(LATE) + 1, None, id="rewritten since the cut"),
        pytest.param(EARLY + logged("SWAPDB 0 1"), 5, None, id="keys without names"),
    ],
)
def test_only_the_keys_of_the_writes_after_the_cut_count(tmp_path, writes, unreceived, keys):
    assert keys_after_the_cut(tmp_path, writes, unreceived) == (keys and {*keys.encode().split()})


def test_the_parts_of_a_file_are_read_in_their_order(tmp_path):
    (tmp_path / "appendonlydir").mkdir()
    (tmp_path / "appendonlydir/appendonly.aof.9.incr.aof").write_bytes(EARLY)
    (tmp_path / "appendonlydir/appendonly.aof.10.incr.aof").write_bytes(LATE)
    names = names_written_last(tmp_path, len(LATE))
    assert hash(b"late") in names
    assert hash(b"early") not in names


@pytest.mark.parametrize("note", ["", "unreceived \n", "unreceived -5\n"])
def test_without_a_note_of_the_guard_all_keys_count(tmp_path, note):
    member = Member(tmp_path)
    (member.set / "replaced").write_text(note)
    assert KeptFiles(KEPT, member).unreceived == 0


@pytest.mark.engine
@pytest.mark.parametrize("write", ["SET late 2", "SET late 2 OPTION-OF-A-LATER-REDIS"])
def test_the_bundled_engine_tries_the_files_of_redis_8_and_skips_no_write(tmp_path, write):
    member = Member(tmp_path, logged(write))
    base = member.set / "appendonlydir/appendonly.aof.1.base.rdb"
    with old_server(tmp_path, release_or_skip("redis", "8.8")) as old:
        old.set("early", 1)
        saved(old, base)
    manifest = base.with_name("appendonly.aof.manifest")
    manifest.write_text(f"file {base.name} seq 1 type b\n{manifest.read_text()}")
    files = KeptFiles(KEPT, member)
    files.fetch(tmp_path, id)
    loading = files.loaded(tmp_path, Path(bundled_binary()), (), PlanError("import-engine-missing", "no Redis"))
    if "OPTION" in write:
        with pytest.raises(PlanError, match="The bundled engine has tried it"), loading:
            pass
    else:
        with loading as source:
            assert source.ask(("MGET", "early", "late"))[0] == [b"1", b"2"]
