"""The sdist, and the wheels. They are built from the sdist, which shows that it is complete."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

from scripts.releasing.tools import ROOT, run


def build_sdist(out: Path, scratch: Path) -> Path:
    """Write the sdist to `out`. Returns a directory with its files.

    Only files that git tracks go in: a checkout may also have keys, backups and inventories of real hosts.
    """
    tracked = scratch / "tracked"
    for name in run("git", "ls-files", "-z").split("\0")[:-1]:
        (tracked / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tracked / name, follow_symlinks=False)
    run(sys.executable, "-m", "hatchling", "build", "--target=sdist", f"--directory={out}", cwd=tracked)
    (sdist,) = out.glob("*.tar.gz")
    run("tar", "--extract", f"--file={sdist}", cwd=scratch)
    return scratch / sdist.name.removesuffix(".tar.gz")


def build_wheel(source: Path, arch: str, out: Path) -> Path:
    """Write the wheel with the engine for `arch`. The engine has its own libc, so it runs on any Linux."""
    build = (sys.executable, "-m", "hatchling", "build", "--target=wheel", f"--directory={out}")
    run(*build, cwd=source, SHARDWRIGHT_ENGINE_ARCH=arch, SHARDWRIGHT_ENGINE_UNLOCKED="", PYTHONDONTWRITEBYTECODE="1")
    (wheel,) = out.glob("*-any.whl")
    tag = f"--platform-tag=manylinux_2_17_{arch}.musllinux_1_1_{arch}"
    name = run(sys.executable, "-m", "wheel", "tags", "--remove", tag, wheel)
    # The build leaves this machine's engine in the source, where the next wheel must not find it.
    for engine in source.glob("src/**/engine.tar.gz"):
        engine.unlink()
    return out / name.strip()
