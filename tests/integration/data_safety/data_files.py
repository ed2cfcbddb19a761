"""Changes to append-only files, and the scripts that judge them."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

from shardwright.platforms.survey_script import DiskVerb, disk_command
from shardwright.rendering import render

Fault = Callable[[Path], object]


def command(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


SET = command(b"SET", b"late", b"a\r\n*1\r\n\0\0value")


def survey(binary: Path, data: Path, settings: str = "appendonly yes") -> list[str]:
    words = disk_command(DiskVerb.CHECK, str(data), str(binary), settings=settings)
    return subprocess.check_output(words, text=True).splitlines()


def call(*words: object, path: str = "") -> str:
    """Run one function of the guard."""
    names = ("durable", "loaded_files", "verdict", "disk", "guard/repair")
    script = "\n".join(['set -u; tell() { echo "$1"; }', *(render(f"sh/{name}.sh", {}) for name in names), '"$@"'])
    env = {"PATH": path or os.environ["PATH"], "LC_ALL": "C"}
    done = subprocess.run(["sh", "-c", script, "sh", *map(str, words)], env=env, capture_output=True, text=True)
    assert not done.stderr
    return done.stdout


def part(data: Path, kind: str) -> Path:
    return min(data.glob(f"appendonlydir/appendonly.aof*.{kind}*"))


def changed(kind: str, change: Callable[[bytes], bytes]) -> Fault:
    return lambda data: part(data, kind).write_bytes(change(part(data, kind).read_bytes()))


def appended(tail: bytes, next_part: bytes | None = None) -> Fault:
    """With `next_part`, a rewrite has just begun."""

    def fault(data: Path) -> None:
        changed("incr", lambda content: content + tail)(data)
        if next_part is not None:
            changed("manifest", lambda content: content + b"file appendonly.aof.3.incr.aof seq 3 type i\n")(data)
            (data / "appendonlydir/appendonly.aof.3.incr.aof").write_bytes(next_part)

    return fault
