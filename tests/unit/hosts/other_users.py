"""Directories and links of another user, for scripts that run as root."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from tests.unit.hosts.host_look import blueprint as small_blueprint

from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.state.host_questions import look_script, script_text

NOBODY = pwd.getpwnam("nobody")
UID, GID = NOBODY.pw_uid, NOBODY.pw_gid
PRIVATE = "only root may read this\n"


@dataclass
class Host:
    """A directory that all users can enter, with a directory of `nobody` and a private file of root."""

    base: Path
    programs: Path

    def __post_init__(self) -> None:
        self.theirs, self.private = self.base / "theirs", self.base / "private"
        self.theirs.mkdir()
        give(self.theirs)
        self.private.write_text(PRIVATE)
        self.private.chmod(0o600)

    def run(self, script: str, stdin: bytes = b"") -> tuple[int, str]:
        """The exit code and all output of a script of root."""
        (self.base / "script").write_text(script)
        done = subprocess.run(
            [self.programs / "sh", self.base / "script"],
            input=stdin,
            env={"PATH": f"{self.programs}:/usr/sbin:/usr/bin:/sbin:/bin", "OF_ROOT": "yes"},
            extra_groups=[0],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            check=False,
            timeout=120,
        )
        return done.returncode, done.stdout.decode()

    def blueprint(self, port: int = 23090) -> Blueprint:
        """One server whose data, run and log directory is `theirs`."""
        small = small_blueprint(self.base, port)
        names = {"data": "", "pidfile": "pid", "started": "started", "log": f"{port}.log"}
        instance = replace(small.instances[0], **{field: str(self.theirs / name) for field, name in names.items()})
        return replace(small, instances=(instance,))


@pytest.fixture
def host(sh: Path) -> Iterator[Host]:
    with tempfile.TemporaryDirectory(prefix="shardwright-users-") as name:
        base = Path(name).resolve()
        base.chmod(0o755)
        yield Host(base, shutil.copytree(sh, base / "bin", symlinks=True))


def give(path: Path) -> Path:
    os.chown(path, UID, GID, follow_symlinks=False)
    return path


def their_link(link: Path, target: Path) -> Path:
    link.symlink_to(target)
    return give(link)


def look(blueprint: Blueprint, parts: str) -> str:
    return look_script([blueprint]).replace("gather main", f"gather together {parts}")


def with_library(name: str) -> str:
    return script_text("other_users.sh") + script_text(name)
