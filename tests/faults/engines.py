"""The engines of the fault test, and their upgrades."""

from __future__ import annotations

import os
import shutil
from dataclasses import replace

from tests.kit.engines.releases import CACHE, release

from shardwright.platforms.hosts.bundle.archive import describe, read_bundle, write_bundle
from shardwright.platforms.hosts.bundle.lookup import default_bundle

ENGINES = ("valkey", "redis-7.0", "redis-8.8")


def redis_program(engine):
    """The server of a Redis engine."""
    return release("redis", engine.removeprefix("redis-")).resolve()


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
