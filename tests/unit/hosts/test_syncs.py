"""Scripts sync their own files, never the whole machine. Without an option, the `sync` of Rust coreutils would."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path

import pytest
from tests.kit.projects.environments import ROOT

from shardwright.platforms.hosts.blueprint.model import Blueprint, File
from shardwright.platforms.hosts.changes import change_script
from shardwright.platforms.hosts.changes.plan import Change, Stage


def test_no_script_gives_sync_a_file_without_an_option() -> None:
    scripts = [*(ROOT / "src").rglob("*.sh"), *(ROOT / "templates").rglob("*.sh*")]
    calls = [call for script in scripts for call in re.findall(r"""\bsync (?:-|["'$./]).*""", script.read_text())]
    assert len(calls) > 10
    assert [call for call in calls if re.search(r"""\bsync ["'$./]""", call)] == []


@pytest.mark.parametrize("shell", ["sh", "busybox sh"])
def test_a_written_file_and_its_directory_are_synced(shell: str, blueprint: Blueprint, tmp_path: Path) -> None:
    if not (shutil.which("strace") and (program := shutil.which(shell.split()[0]))):
        pytest.skip(f"needs strace and {shell}")
    if shell != "sh":
        (tmp_path / "sync").symlink_to(program)
    write = Change(Stage.FILES, "write", File(f"{tmp_path}/etc/a.conf", "text", "", "", "0600"))
    (tmp_path / "script").write_text(change_script.batch_script([write], blueprint, "debian", "", lock_wait=0))
    traced = f"strace -f -y -o trace -e trace=sync,syncfs,fsync,fdatasync {shell} script ."
    subprocess.run(f"PATH=$PWD:$PATH {traced}", shell=True, cwd=tmp_path, check=True, timeout=120)
    calls = re.findall(r"(\w*sync\w*)\((?:\d+<(.*?)(?:\.\w{6})?>)?", (tmp_path / "trace").read_text())
    assert calls == [("fdatasync", f"{tmp_path}/etc/.shardwright"), ("fdatasync", f"{tmp_path}/etc")]
