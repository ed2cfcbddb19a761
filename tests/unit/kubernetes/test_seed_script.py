"""The script that gives a pod its snapshot, with the tools of Debian and of busybox. A `sleep` stands for the server."""

from __future__ import annotations

import hashlib
import os
import random
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from shardwright.rendering import render

SNAPSHOT = random.Random(0).randbytes(300_000)


class Volume:
    def __init__(self, home: Path, path: str) -> None:
        self.home, self.path, self.data = home, path, home / "6379"
        for folder in ("6379", "etc", "etc-secret"):
            (home / folder).mkdir()
        script = render("kubernetes/seed.sh.j2", {"data_root": str(home), "run_root": str(home), "port": 6379})
        (home / "seed.sh").write_text(script.replace("/etc/shardwright", f"{home}/etc"))
        (home / "etc/server.conf").write_text("appendonly no\n")
        self.set_password("restoring-0123")

    def set_password(self, password: str) -> None:
        (self.home / "etc-secret/server.conf").write_text(f"requirepass {password}\n")

    def run(self, *words: str, stdin: bytes = b"") -> str:
        line = ["sh", self.home / "seed.sh", *words]
        done = subprocess.run(line, input=stdin, env={"PATH": self.path}, capture_output=True, timeout=60)
        return " ".join(done.stdout.decode().split())

    def send(self, content: bytes) -> str:
        parts = (content[:7], content[7:200_001], content[200_001:], b"")
        assert self.run("receive", stdin=b"".join(b"%d\n%b" % (len(part), part) for part in parts)) == "ok"
        return self.run("accept", str(len(SNAPSHOT)), hashlib.sha256(SNAPSHOT).hexdigest())

    def end_with_snapshot(self) -> None:
        assert (self.run("mark"), self.run("look"), self.send(SNAPSHOT)) == ("ok", "marked ok", "ok")
        with subprocess.Popen(["sleep", "60"]) as server:
            (self.data / "server.pid").write_text(f"{server.pid}\n")
            assert (self.run("restart", "snapshot"), server.wait()) == ("ok", -signal.SIGTERM)
        (self.data / "dump.rdb").write_bytes(b"saved at the end")

    def start(self) -> list[bytes]:
        """The files that the server would find."""
        assert self.run("start") == ""
        return [file.read_bytes() for file in self.data.rglob("*.rdb")]


@pytest.fixture(params=["coreutils", "busybox"])
def volume(request: pytest.FixtureRequest, tmp_path: Path) -> Volume:
    if request.param == "coreutils":
        return Volume(tmp_path, os.environ["PATH"])
    busybox = shutil.which("busybox") or pytest.skip("there is no busybox")
    (tmp_path / "bin").mkdir()
    subprocess.run([busybox, "--install", "-s", tmp_path / "bin"], check=True, timeout=60)
    return Volume(tmp_path, str(tmp_path / "bin"))


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_a_snapshot_that_was_loaded_stays(volume: Volume, appendonly: str) -> None:
    (volume.home / "etc/server.conf").write_text(f"appendonly {appendonly}\n")
    volume.end_with_snapshot()
    assert (volume.start(), volume.run("keep"), volume.start()) == ([SNAPSHOT], "kept ok", [SNAPSHOT])
    assert (volume.data / "dump.rdb").exists() == (appendonly == "no")
    assert (volume.run("unmark"), volume.run("look")) == ("ok", "ok")


def test_a_server_that_fails_to_load_it_starts_without(volume: Volume) -> None:
    volume.end_with_snapshot()
    assert (volume.start(), volume.start(), volume.run("keep")) == ([SNAPSHOT], [], "ok")


def test_the_mark_ends_when_a_server_lets_clients_in(volume: Volume) -> None:
    """A volume may outlive its claim and an unfinished restore."""
    volume.end_with_snapshot()
    volume.set_password("of-the-clients")
    assert volume.run("mark").endswith("lets clients in")
    assert volume.start() == [b"saved at the end"]
    volume.set_password("restoring-0123")
    assert "is not marked" in volume.run("restart", "empty")
    assert (volume.run("look"), volume.run("unmark", "dump.rdb"), volume.start()) == ("ok", "ok", [b"saved at the end"])


def test_a_changed_or_cut_snapshot_is_deleted(volume: Volume) -> None:
    volume.run("mark")
    assert "wanted 300000 with" in volume.send(SNAPSHOT[::-1])
    assert volume.run("receive", stdin=b"100\nonly the start") == ""
    assert [*(volume.data / ".shardwright-seed").iterdir()] == []
