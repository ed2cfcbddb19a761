"""A data directory is unfit or slow. After what the hint says, `storage check` finds nothing wrong with it."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner
from tests.kit.hints.advice import advised
from tests.kit.projects.local_cluster import claimed

from shardwright.frontends.cli import main

pytestmark = [pytest.mark.engine]
CHECK = "shardwright storage check ."


@pytest.fixture
def data(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The data directory of the first server, on a file system of its own. Programs in `bin` hide those of the host."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "bin").mkdir()
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:{os.environ['PATH']}")
    with claimed(tmp_path) as local:
        directory = local.base / f"data/{local.name}/{local.ports[0]}"
        directory.mkdir(parents=True)
        if subprocess.run(["mount", "-t", "tmpfs", "tmpfs", directory], check=False).returncode:
            pytest.skip("nothing can be mounted here")
        yield directory
        subprocess.run(["umount", directory], check=True)


def types(line: str) -> str:
    if line.startswith("shardwright"):
        return CliRunner().invoke(main, shlex.split(line)[1:], catch_exceptions=False).output
    return subprocess.run(["sh", "-ec", line], capture_output=True, text=True, check=True).stdout


def installed(program: str) -> str:
    return shutil.which(program) or pytest.skip(f"{program} is not installed")


@pytest.mark.long
@pytest.mark.parametrize(
    ("broken", "command", "shows", "mended"),
    [
        ("ro", "findmnt", " ro,", "rw"),
        ("size=1m", "df -h", " 1.0M ", "size=2g"),
        ("nr_inodes=500", "df -i", " 500 ", "nr_inodes=50000"),
    ],
)
def test_the_command_of_the_hint_shows_why_it_is_unfit(
    data: Path, broken: str, command: str, shows: str, mended: str
) -> None:
    types(f"mount -o remount,{broken} {data}")
    assert shows in types(advised("storage-unfit", types(CHECK), command))
    types(f"mount -o remount,{mended} {data}")
    said = types(CHECK)
    assert ("tmpfs" in said, "unfit" in said.replace(str(data), "")) == (True, False), said


@pytest.mark.usefixtures("data")
@pytest.mark.covers("`storage`")
def test_with_coreutils_the_writes_are_timed() -> None:
    Path("bin/dd").symlink_to(installed("busybox"))
    again = advised("storage-not-timed", types(CHECK), "shardwright")
    Path("bin/dd").unlink()
    said = types(again)
    assert (" ms " in said, "[storage-not-timed]" in said) == (True, False), said


@pytest.mark.long
@pytest.mark.usefixtures("data")
def test_a_disk_that_is_too_slow_for_each_write_is_fit_for_one_sync_a_second() -> None:
    slow = f"{installed('strace')} -o /dev/null -e trace=fsync -e inject=fsync:delay_enter=25000 {installed('dd')}"
    Path("bin/dd").write_text(f'#!/bin/sh\nexec {slow} "$@"\n')
    Path("bin/dd").chmod(0o755)
    file = Path("cluster.yml")
    spec = file.read_text()
    file.write_text(f"{spec}persistence: {{fsync: always}}\n")
    said = types(CHECK)
    assert " unfit " in said, said
    file.write_text(f"{spec}{advised('storage-slow', said, 'persistence')}\n")
    said = types(advised("storage-slow", said, "shardwright"))
    assert (" ms " in said, " unfit " in said) == (True, False), said
