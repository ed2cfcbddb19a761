"""The first minutes of a new user: the wheel, an empty folder, and nothing of the checkout."""

from __future__ import annotations

import os
import pty
import re
import subprocess
import sys
from pathlib import Path

import pytest
import redis
from tests.kit.environments import ROOT
from tests.kit.ports import block

pytestmark = pytest.mark.engine
PYINFRA = """
caches = [(f"c{n}", {"ssh_hostname": f"10.0.0.{n}", "ssh_user": "ops", "zone": "abc"[n % 3]}) for n in range(1, 7)]
others = ["10.9.9.9"]
"""
"""An inventory that somebody has already."""


class Newcomer:
    """Somebody who has installed the wheel, and types commands in a folder."""

    def __init__(self, home: Path) -> None:
        self.home, self.folder = home, home / "project"
        self.folder.mkdir()
        wheels = home / "wheels"
        build = [
            sys.executable,
            "-m",
            "pip",
            "wheel",
            "-q",
            "--no-deps",
            "--no-build-isolation",
            "-w",
            str(wheels),
            ".",
        ]
        subprocess.run(build, cwd=ROOT, check=True, timeout=120)
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(home / "venv")], check=True, timeout=120)
        (wheel,) = wheels.glob("*.whl")
        pip = [sys.executable, "-m", "pip", "--python", str(home / "venv")]
        install = [*pip, "install", "-q", "--no-compile", str(wheel)]
        subprocess.run(install, check=True, timeout=300)

    def environ(self) -> dict[str, str]:
        """Without anything that leads to the checkout."""
        return {"HOME": str(self.home), "PATH": f"{self.home}/venv/bin:/usr/bin:/bin", "LANG": "C.UTF-8"}

    def types(self, line: str) -> tuple[int, str]:
        """A line of bash: the exit code of the last command that failed, and all that was printed."""
        done = subprocess.run(
            ["bash", "-c", f"set -o pipefail; {line}"],
            cwd=self.folder,
            env=self.environ(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=240,
            check=False,
        )
        return done.returncode, done.stdout

    def answers(self, line: str, *answers: str) -> str:
        """What a terminal shows of a command that asks."""
        mine, theirs = pty.openpty()
        os.write(mine, "".join(f"{answer}\n" for answer in answers).encode())
        done = subprocess.run(
            ["bash", "-c", line],
            cwd=self.folder,
            env=self.environ(),
            stdin=theirs,
            capture_output=True,
            text=True,
            timeout=60,
            check=True,
        )
        os.close(mine)
        os.close(theirs)
        return done.stdout


def next_commands(printed: str) -> list[str]:
    """What `init` says to type next."""
    return [line.strip() for line in printed.split("next:\n")[1].splitlines()]


@pytest.mark.timeout(600)  # pip fetches all dependencies
def test_from_the_wheel_to_a_proved_cluster(tmp_path: Path) -> None:
    with block(6) as ports:
        deploy_from_the_wheel(Newcomer(tmp_path), ports)


def deploy_from_the_wheel(me: Newcomer, ports: range) -> None:
    asked = me.answers("shardwright init", "mine", "10.0.0.1 b=10.0.0.2@b 10.0.0.3", "valkey", "3", "1")
    assert "address: 10.0.0.2, zone: b" in (me.folder / "inventories/mine/cluster.yml").read_text()
    assert next_commands(asked)[0].startswith("read -rs SHARDWRIGHT_PASSWORD")
    written = {str(p.relative_to(me.folder)) for p in me.folder.rglob("*") if p.is_file()}
    assert written >= {"deploy/cluster.py", "config.py", ".gitignore", "ci/github-actions.yml", "ci/gitlab-ci.yml"}

    assert "# When most primaries are gone" in me.types("shardwright explain growing")[1]

    (me.folder / "old.py").write_text(PYINFRA)
    code, printed = me.types("shardwright init old --from-pyinfra old.py --group caches")
    assert code == 0, printed
    taken = (me.folder / "inventories/old/cluster.yml").read_text()
    assert "ssh: {user: ops" in taken
    assert re.findall(r"name: (c\d), address: (\S+), zone: (\w)", taken) == [
        (f"c{n}", f"10.0.0.{n}", "abc"[n % 3]) for n in range(1, 7)
    ]

    code, printed = me.types("shardwright init here")
    assert code == 0, printed
    spec = me.folder / "inventories/here/cluster.yml"
    spec.write_text(spec.read_text().replace("7000, 7001, 7002, 7003, 7004, 7005", ", ".join(map(str, ports))))
    try:
        look, deploy = next_commands(printed)
        code, said = me.types(look)
        assert (code, f"shard-3  local:{ports[5]}  replica" in said, "will not survive" in said) == (
            0,
            True,
            True,
        ), said
        code, said = me.types(f"{deploy} | head -1")  # the pipe is closed at once, and the run goes on
        assert code == 0, said
        assert redis.Redis(port=ports[0]).cluster("info")["cluster_state"] == "ok"
        assert me.types('grep -c \'"verdict": "proved"\' reports/latest.json') == (0, "1\n")
        assert me.types("shardwright verify here 2>/dev/null | head -1") == (
            0,
            "shard     slots   primary       replicas      zones   lag\n",
        )
        assert me.types('shardwright verify here --json 2>/dev/null | grep -c \'"verdict": "proved"\'')[0] == 0
    finally:
        code, said = me.types("shardwright remove here --data confirm_data=here")
    assert code == 0, said
