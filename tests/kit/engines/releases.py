"""The real servers for tests, by product and version: the bundled Valkey 9.1, installed ones, and downloaded ones.

If a release is missing, it is installed in the user's cache: as a bundle of signed Debian packages, or else from
conda-forge with micromamba. If that fails, the test is skipped with the reason. `SHARDWRIGHT_TEST_SERVERS` can name more
binaries, separated by colons.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import tomllib
from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from importlib.resources import files
from pathlib import Path

import pytest
from tests.kit.loopback.servers import bundled_binary, install_engine

from shardwright.errors import ApplyError
from shardwright.platforms.hosts.bundle.build import BuildRequest, build_bundle

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "shardwright-test"
SUITES = {
    ("redis", "7.0"): "bookworm",
    ("redis", "8.0"): "trixie",
    ("valkey", "8.1"): "trixie",
    ("valkey", "8.0"): "bookworm-backports",
}
"""The Debian suite for each release. All others come from conda-forge."""
RELEASES = (("valkey", "9.1"), ("redis", "7.0"), ("valkey", "8.1"), ("redis", "8.0"), ("redis", "8.8"))
"""The releases that this project is tested with: the newest Valkey, the oldest Redis, then the others."""
_ADVISORIES = tomllib.loads((files("shardwright.engines") / "data/releases.toml").read_text())["valkey"]["advisories"]
FIXED = [version for row in _ADVISORIES for version in row["fixed"] if version.startswith("9.1.")][-1]
"""The last security release of Valkey 9.1 in shardwright's table."""
FORKED = ("redis", "7.2")
"""The release that Valkey began with. Its parser stands in for that of Valkey 7.2, which no source here offers."""


def releases(*names: str, long: tuple[str, ...] = ()) -> pytest.MarkDecorator:
    """For tests with the fixture `binary`: run once with each of these releases, such as ``valkey-8.1``.

    Those in `long` run only with ``--long``.
    """
    unknown = {*names, *long} - {"-".join(release) for release in RELEASES}
    assert not unknown, unknown
    cases = [pytest.param(tuple(n.split("-")), id=n, marks=[pytest.mark.long] * (n in long)) for n in (*names, *long)]
    return pytest.mark.parametrize("binary", cases, indirect=True)


def release_cases(arguments: str, *rows: tuple, long: Sequence[tuple] = ()) -> pytest.MarkDecorator:
    """Like `releases`, where not every combination can differ. A row has a release, then a value for each argument."""
    cases = []
    for row in (*rows, *long):
        name, *values = row
        cases.append(pytest.param(RELEASES[NAMES.index(name)], *values, marks=[pytest.mark.long] * (row in long)))
    return pytest.mark.parametrize(f"binary, {arguments}", cases, indirect=["binary"], ids=_name_of)


def _name_of(value: object) -> str | None:
    return "-".join(value) if value in RELEASES else None


NAMES = tuple("-".join(release) for release in RELEASES)
each_release = releases(*NAMES[:2], long=NAMES[2:])
"""Run a test with the newest Valkey and the oldest Redis, and with ``--long`` with all."""
both_engines = releases(*NAMES[:2])
"""For tests whose path is the same on each series: the two releases that differ most."""
newest_valkey = releases(NAMES[0], long=(NAMES[1],))
oldest_redis = releases(NAMES[1], long=(NAMES[0],))
"""The same for slow tests: one of the two, and with ``--long`` the other."""


class Missing(Exception):
    """The server is not available here. The text says why."""


@cache
def release(product: str, series: str) -> Path:
    """The path of a server's binary.

    Args:
        product: ``redis`` or ``valkey``.
        series: the version series, such as ``9.1``.

    Raises:
        Missing: it is not installed and can't be downloaded.
    """
    for found in _here():
        if found.exists() and product in found.name and version(found).startswith(f"{series}."):
            return found
    if (product, series) not in SUITES:
        return of_conda(product, series)
    return _made(product, series, SUITES[product, series])


def release_or_skip(product: str, series: str) -> Path:
    """The path of a server's binary. If it is not available, the test is skipped with the reason."""
    try:
        return release(product, series)
    except Missing as missing:
        pytest.skip(str(missing))


def of_conda(product: str, series: str) -> Path:
    """The server of conda-forge, installed once for all tests of this user. Its libraries are in ``../lib``.

    Raises:
        Missing: it can't be installed.
    """
    prefix = CACHE / f"conda-{product}-{series}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "conda.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not any(prefix.glob(f"conda-meta/{product}-server-*.json")):
            if shutil.which("micromamba") is None:
                raise Missing(f"no {product} {series} and no micromamba here; name one by SHARDWRIGHT_TEST_SERVERS")
            shutil.rmtree(prefix, ignore_errors=True)
            words = ["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", f"{product}-server={series}"]
            done = subprocess.run(words, capture_output=True, text=True, timeout=600)
            if done.returncode:
                raise Missing(f"no {product} {series} from conda-forge: {done.stderr[-200:] or 'micromamba failed'}")
    return prefix / "bin" / f"{product}-server"


def version(server: Path) -> str:
    """The version that a binary reports, such as `7.0.15`."""
    said = subprocess.run([server, "--version"], capture_output=True, text=True, timeout=10).stdout
    return said.partition("v=")[2].partition(" ")[0]


def _here() -> list[Path]:
    named = [p for p in os.environ.get("SHARDWRIGHT_TEST_SERVERS", "").split(":") if p]
    installed = [shutil.which(name) for name in ("redis-server", "valkey-server")]
    try:
        bundled = [bundled_binary()]
    except ApplyError:
        bundled = []
    return [*map(Path, named), *bundled, *(Path(p) for p in installed if p)]


def _made(product: str, series: str, suite: str) -> Path:
    """Build and install a release once for all tests of this user. Never looks for a newer version."""
    prefix = CACHE / f"{product}-{series}"
    prefix.mkdir(parents=True, exist_ok=True)
    with (prefix / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        server = prefix / "current" / "bin" / f"{product}-server"
        if not server.exists():
            try:
                _install(product, series, suite, prefix)
            except ApplyError as error:
                raise Missing(f"no {product} {series} of Debian's {suite} here: {error.message[:200]}") from error
        return server


def _install(product: str, series: str, suite: str, prefix: Path) -> None:
    request = BuildRequest(product, suite, series)
    try:
        archive = build_bundle(prefix, request)
    except ApplyError as error:
        if error.code != "bundle-release-expired":
            raise
        # The mirror has not been updated for a while, but its packages are still signed.
        archive = build_bundle(prefix, replace(request, allow_expired=True))
    install_engine(archive, prefix)
    archive.unlink()
