"""Modules for real servers: `tally.c` and `search.c`, built here, and Debian's RediSearch."""

from __future__ import annotations

import fcntl
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import CACHE
from tests.kit.lab.common import apt_get, run


def build_module(file: Path, name: str = "tally", *, version: int = 1, indexes: bool = False) -> Path:
    """Build the module as `file`, which it replaces at once. The type of its keys is its name, filled up with ``-``.

    With the name ``timeseries``, it stands in for RedisTimeSeries.
    """
    series = name == "timeseries"
    kind = "TSDB-TYPE" if series else f"{name:-<9}"
    values = {
        "NAME": f'"{name}"',
        "TYPE": f'"{kind}"',
        "VERSION": version,
        "INDEXES": int(indexes),
        "SERIES": int(series),
    }
    return _build("tally.c", file, values)


def build_search(file: Path, version: int) -> Path:
    """Build the stand-in for this version of RediSearch as `file`. From 80,400 on, it loads only into Redis 8.8."""
    return _build("search.c", file, {"VERSION": version})


def _build(source: str, file: Path, values: Mapping[str, object]) -> Path:
    compiler = shutil.which("cc") or pytest.skip("no C compiler: install gcc")
    options = ["-std=gnu23", "-shared", "-fPIC", "-ffreestanding", "-nostdlib", "-fno-stack-protector"]
    options += [f"-D{macro}={value}" for macro, value in values.items()]
    file.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run([compiler, *options, "-o", f"{file}.new", Path(__file__).with_name(source)], check=True, timeout=120)
    return Path(f"{file}.new").replace(file)


def redisearch() -> Path:
    """The module of Debian's package redis-redisearch. It is only unpacked: installing it would start a server."""
    place = CACHE / "redisearch"
    place.mkdir(parents=True, exist_ok=True)
    file = place / "usr/lib/redis/modules/redisearch.so"
    with (place / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not file.exists():
            if not shutil.which("apt-get"):
                pytest.skip("there is no apt-get to download Debian's redis-redisearch")
            done = apt_get("download", "redis-redisearch", check=False, cwd=place)
            if done.returncode:
                pytest.skip(f"Debian's redis-redisearch could not be downloaded: {done.stderr[-200:]}")
            run("dpkg-deb", "-x", max(place.glob("redis-redisearch_*.deb")), place)
    return file


def loaded_modules(server: redis.Redis) -> dict[str, int]:
    """The versions of a server's modules by name, without those that are built in."""
    listed = {module["name"]: module["ver"] for module in server.info("modules").get("modules", ())}
    return {name: version for name, version in listed.items() if name not in ("lua", "vectorset")}
