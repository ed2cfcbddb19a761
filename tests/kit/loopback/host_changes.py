"""Carry out the changes of a host on this machine, with each shell."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from shardwright.platforms.hosts import bootstrap
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes import change_script
from shardwright.platforms.hosts.changes.plan import Change, Stage

SHELLS = [name for name in ("dash", "bash", "busybox") if shutil.which(name)]
FOLDER = f"test{os.getpid()}"
CHANGE = f"{bootstrap.CHANGE} {FOLDER}"
"""With a lock and work directories that no other test has."""


@pytest.fixture(params=SHELLS)
def sh(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A directory whose `sh` is the shell in question; with busybox, its other commands too."""
    place = tmp_path / "bin"
    place.mkdir()
    target = shutil.which(request.param)
    assert target is not None
    names = ["sh"]
    if request.param == "busybox":
        listed = subprocess.run([target, "--list"], capture_output=True, text=True, check=True).stdout.split()
        names += [n for n in listed if n != "sh"]
    for name in names:
        (place / name).symlink_to(target)
    return place


def change(action: object, text: str = "something") -> Change:
    return Change(Stage.FILES, text, action)  # type: ignore[arg-type]


def carried_out(
    sh: Path, found: list[Change], blueprint: Blueprint, script: str | None = None
) -> change_script.BatchResult:
    look = "printf 'uid\\t0\\troot\\nend\\n'"
    text = script or change_script.batch_script(found, blueprint, "debian", look, lock_wait=1)
    done = subprocess.run(
        [str(sh / "sh"), "-c", CHANGE, "shardwright", "plain"],
        input=f"{text}\n#complete\n",
        env={"PATH": f"{sh}:/usr/sbin:/usr/bin:/sbin:/bin", "XDG_RUNTIME_DIR": str(sh.parent)},
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
    )
    return change_script.read_result(done.stdout.splitlines(), found, done.returncode == 0, done.stderr.splitlines())
