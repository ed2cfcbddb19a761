"""Files aside, read by a real shell and loaded by the bundled engine: which ones count, and what can be wrong with them."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from tests.kit.loopback.servers import bundled_binary

from shardwright.app.imports.kept_files import KeptFiles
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
