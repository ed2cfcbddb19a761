"""Hatchling's build hook: puts the bundled engine into the package.

The engine is a bundle of Debian's packages, as `shardwright bundle build` makes them. requirements/engine.toml locks the
packages, so all machines that build shardwright deploy the same engine. They need neither apt nor Debian.

If Debian can't be reached, the package is built without the engine: those who use `engine: redis` or `valkey` don't need
it. If a variable below asks for the engine, the build fails instead.
"""

from __future__ import annotations

import base64
import hashlib
import os
import platform
import sys
import tempfile
import tomllib
import urllib.request
from collections.abc import Sequence
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

ROOT = Path(__file__).parent
sys.path.insert(0, str(ROOT / "src"))

from shardwright.errors import ShardwrightError, SpecError
from shardwright.platforms.hosts.bundle.apt import KEYRING
from shardwright.platforms.hosts.bundle.archive import verify_bundle
from shardwright.platforms.hosts.bundle.build import BuildRequest, build_bundle
from shardwright.platforms.hosts.bundle.lookup import ENGINE

LOCK = ROOT / "requirements/engine.toml"
ARCHIVES = ("https://deb.debian.org/debian", "https://snapshot.debian.org/archive/debian/{snapshot}")
"""Where packages are looked for. Debian's mirrors drop a package when a newer one comes; the second keeps all."""
MIRROR = "SHARDWRIGHT_DEBIAN_MIRROR"
"""Variable with the URLs to use instead of `ARCHIVES`, separated by blanks."""
ARCH = "SHARDWRIGHT_ENGINE_ARCH"
"""Variable with the architecture of the hosts, or ``none``."""
UNLOCKED = "SHARDWRIGHT_ENGINE_UNLOCKED"
"""Variable that allows Debian's current packages if the locked ones are gone. For the demo and the tests."""
SECONDS = 20
WAYS_OUT = (
    f"set {MIRROR} to a mirror that has these packages, or {ARCH}=none for a package without the engine; "
    "see docs/start/install.md"
)


class NotDownloaded(OSError):
    """No archive has delivered a locked package. `altered`: one has delivered another file under its name."""

    def __init__(self, text: str, *, altered: bool) -> None:
        super().__init__(text)
        self.altered = altered


class EngineHook(BuildHookInterface[Any]):
    """Makes the archive, and gives the wheel the tag of the platform that it is for."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Called before each wheel is built, editable ones too."""
        self._scratch = tempfile.TemporaryDirectory()
        lock = tomllib.loads(LOCK.read_text("utf-8"))
        native = platform.machine() if sys.platform == "linux" else ""
        chosen, mirrors = os.environ.get(ARCH, ""), os.environ.get(MIRROR, "").split()
        if chosen not in ("", "none", *lock["packages"]):
            self.app.abort(f"{ARCH} is {chosen!r}; wanted one of {', '.join(lock['packages'])}, none")
        arch = chosen or native or "x86_64"  # a Mac's own architecture says nothing about its hosts
        if arch not in lock["packages"]:
            self._warn(f"{ARCH} is none" if chosen else f"there is none for {arch}")
            return

        scratch = Path(self._scratch.name)
        in_checkout = version == "editable" or arch == native
        archive = ENGINE if in_checkout else scratch / ENGINE.name
        try:
            if not is_made_of(archive, lock["packages"][arch]):
                locked = build_engine(archive, lock, arch, scratch, mirrors or ARCHIVES)
                if not locked:
                    self.app.display_warning("the locked packages are gone: the engine has Debian's current ones")
        except (NotDownloaded, ShardwrightError) as error:
            unreachable = isinstance(error, NotDownloaded) and not error.altered
            if chosen or mirrors or not unreachable:
                self.app.abort(f"can't build the bundled engine: {error}\nhint: {WAYS_OUT}")
            self._warn(f"{error}\nhint: {WAYS_OUT}")
            return

        if in_checkout:
            build_data["artifacts"].append(ENGINE.relative_to(ROOT).as_posix())
        else:
            build_data["force_include"][str(archive)] = ENGINE.relative_to(ROOT / "src").as_posix()
        if native and not chosen:
            build_data["pure_python"] = False
            build_data["tag"] = f"py3-none-manylinux_2_17_{arch}.musllinux_1_1_{arch}"

    def finalize(self, _version: str, _build_data: dict[str, Any], _artifact_path: str) -> None:
        """Called after each wheel is built."""
        self._scratch.cleanup()

    def _warn(self, reason: str) -> None:
        self.app.display_warning(f"shardwright is built WITHOUT its bundled engine: {reason}")


def build_engine(archive: Path, lock: dict[str, Any], arch: str, scratch: Path, mirrors: Sequence[str]) -> bool:
    """Write the bundle. Returns whether it is made of the locked packages."""
    try:
        request = BuildRequest(arch=arch, allocator=lock["allocator"])
        build_bundle(archive, request, LockedPackages(lock, arch, scratch, mirrors))
    except NotDownloaded as missing:
        # An archive that alters files gets no second chance.
        if missing.altered or not os.environ.get(UNLOCKED):
            raise
        try:
            build_bundle(archive, BuildRequest(suite=lock["suite"], arch=arch, mirror=mirrors[0], keyring=KEYRING))
        except ShardwrightError as error:
            text = f"{missing}; nor the current packages: {error.message} ({error.hint})"
            raise NotDownloaded(text, altered=False) from None
        return False
    return True


def is_made_of(archive: Path, packages: dict[str, str]) -> bool:
    """Whether the archive is there, whole, and made of these packages."""
    try:
        return {package.sha256 for package in verify_bundle(archive).packages} <= set(packages.values())
    except SpecError:
        return False


class LockedPackages:
    """`build.Packages` of the lock.

    Args:
        lock: the content of engine.toml.
        arch: for which machine.
        directory: where the packages go.
        archives: URLs of Debian archives, in the order to try them.
    """

    def __init__(self, lock: dict[str, Any], arch: str, directory: Path, archives: Sequence[str]) -> None:
        self._suite = lock["suite"]
        self._archives = [archive.replace("{snapshot}", lock["snapshot"]).rstrip("/") for archive in archives]
        self._files = {Path(path).name.split("_")[0]: (path, sha256) for path, sha256 in lock["packages"][arch].items()}
        self._directory = directory

    def download(self, *packages: str) -> list[Path]:
        """Fetches those of the packages that are locked; the engine needs no other."""
        return [self._fetch(*self._files[name]) for name in packages if name in self._files]

    def origin(self, package: str, _version: str) -> tuple[str, str]:
        """The suite, and the sha256 of the lock."""
        return f"Debian {self._suite}", self._files[package][1]

    def signatures(self) -> tuple[()]:
        """None: the lock vouches for the packages."""
        return ()

    def _fetch(self, path: str, sha256: str) -> Path:
        target, refusals, altered = self._directory / os.path.basename(path), [], False
        for archive in self._archives:
            url, login = _without_login(archive)
            try:
                data = _download(f"{url}/{path}", login)
            except (OSError, HTTPException, ValueError) as error:
                refusals.append(f"{url}: {error}")
                continue
            if (found := hashlib.sha256(data).hexdigest()) == sha256:
                target.write_bytes(data)
                return target
            refusals.append(f"{url}: sha256 {found}")
            altered = True
        raise NotDownloaded(f"could not get {path} with sha256 {sha256}: {'; '.join(refusals)}", altered=altered)


def _without_login(url: str) -> tuple[str, str]:
    """Splits ``USER:PASSWORD`` off a URL: urllib can't use it there, and messages must not show it."""
    login = urlsplit(url).netloc.rpartition("@")[0]
    return (url.replace(f"{login}@", "", 1), unquote(login)) if login else (url, "")


def _download(url: str, login: str) -> bytes:
    request = urllib.request.Request(url)  # noqa: S310
    if login:
        request.add_unredirected_header("Authorization", f"Basic {base64.b64encode(login.encode()).decode()}")
    with urllib.request.urlopen(request, timeout=SECONDS) as answer:  # noqa: S310
        return bytes(answer.read())
