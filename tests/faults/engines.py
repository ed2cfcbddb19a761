"""The engines of the fault test, and their upgrades."""

from __future__ import annotations

import os
import shutil
import subprocess
from dataclasses import replace

from tests.kit.releases import CACHE, Missing, release

from shardwright.platforms.hosts.bundle.archive import describe, read_bundle, write_bundle
from shardwright.platforms.hosts.bundle.lookup import default_bundle

ENGINES = ("valkey", "redis-7.0", "redis-8.8")


def redis_program(engine):
    """The server of a Redis engine. Redis 8.8 comes from conda-forge, unless it is installed."""
    series = engine.removeprefix("redis-")
    try:
        return release("redis", series).resolve()
    except Missing:
        if series != "8.8" or not shutil.which("micromamba"):
            raise
    prefix = CACHE / "conda-redis-8.8"
    if not (prefix / "bin/redis-server").exists():
        words = ["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "redis-server=8.8"]
        done = subprocess.run(words, capture_output=True, text=True, timeout=600)
        if done.returncode:
            raise Missing(f"no Redis 8.8 from conda-forge: {done.stderr[-200:]}")
    return prefix / "bin/redis-server"


def install_redis(program, prefix):
    """Install or replace a Redis, as a package manager does: running servers keep their deleted file."""
    target = prefix / "bin/redis-server"
    target.parent.mkdir(parents=True, exist_ok=True)
    libraries = prefix / "lib"
    libraries.unlink(missing_ok=True)
    libraries.symlink_to(program.parents[1] / "lib")
    shutil.copy(program, target.with_suffix(".new"))
    os.replace(target.with_suffix(".new"), target)
    return target


def rebuilt_bundle():
    """The default bundle with one more file: to a deploy, a new build of the same version."""
    manifest, contents = read_bundle(default_bundle())
    manifest = replace(manifest, files=(*manifest.files, describe("rebuilt", b"", 0o644)))
    archive = CACHE / f"{manifest.directory}.tar.gz"
    if not archive.exists():
        write_bundle(manifest, {**contents, "rebuilt": b""}, archive)
    return archive
