"""The image of a release, for each architecture.

`shardwright image tool` packs the programs of its own machine. This image comes from Debian's packages and from wheels,
so that one machine builds it for all architectures without an emulator, and the SBOM can name each part.
"""

from __future__ import annotations

import platform
import re
import shutil
import sys
import zipfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from packaging.requirements import Requirement
from scripts.releasing import debian
from scripts.releasing.tools import run

from shardwright.app.project.installed_files import PACKAGES, PYTHON, UNUSED_IN_PACKAGES
from shardwright.app.project.tool_image import CERTIFICATES, CONTAINER, PROGRAM, SYSTEM_FILES
from shardwright.platforms.hosts.bundle.manifest import SourcePackage
from shardwright.platforms.kubernetes.oci_archive import Entry, Image, layer, stacked

_NEWEST_GLIBC = 39
"""Wheels may need up to this minor version of glibc; the suite has a newer one."""


@dataclass(frozen=True, slots=True)
class Part:
    """The image for one architecture, with the packages of Debian and of Python that it has."""

    image: Image
    debian_packages: Sequence[SourcePackage]
    requirements: Sequence[Requirement]


def build_images(wheels: Mapping[str, Path], lock: Path, scratch: Path, allow_expired: bool) -> list[Part]:
    """Build an image for each wheel, by its architecture. `lock` has the dependencies."""
    systems = {arch: debian.unpack_system(arch, scratch / f"apt-{arch}", allow_expired) for arch in wheels}
    programs = Programs(systems[platform.machine()].entries, scratch)
    parts = []
    for arch, wheel in wheels.items():
        locked = _locked_for(arch, lock)
        layers = (
            [*systems[arch].entries, *_configured(systems[arch].entries, programs)],
            [*_dependencies(arch, "".join(locked.values()), scratch / f"packages-{arch}")],
            [*_wheel_entries(wheel), Entry("usr/bin/shardwright", 0o755, PROGRAM.encode())],
        )
        packed = [layer([*entries, *programs.bytecode(entries)]) for entries in layers]
        parts.append(Part(stacked(arch, packed, CONTAINER, compress=True), systems[arch].packages, list(locked)))
    return parts


class Programs:
    """Runs the programs of the system that fits this machine. What they give is the same for all architectures."""

    def __init__(self, system: Sequence[Entry], scratch: Path) -> None:
        self._root, self._sources = scratch / "native", scratch / "sources"
        self._compiled: dict[Entry, Entry] = {}
        self._root.mkdir()
        (scratch / "native.tar").write_bytes(layer(system).whole())
        run("tar", "--extract", "--no-same-owner", f"--file={scratch / 'native.tar'}", cwd=self._root)

    def applets(self) -> list[str]:
        """The commands that busybox has."""
        return self._run("busybox", "--list").split()

    def bytecode(self, entries: Sequence[Entry]) -> list[Entry]:
        """The bytecode of the modules among `entries`. A pod can't write it, and would compile them at each start."""
        modules = [entry for entry in entries if entry.path.endswith(".py") and entry.data is not None]
        self._compile([module for module in modules if module not in self._compiled])
        return [self._compiled[module] for module in modules]

    def _compile(self, modules: Sequence[Entry]) -> None:
        self._sources.mkdir()
        for module in modules:
            file = self._sources / module.path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(module.data or b"")
        options = ("-q", "--invalidation-mode=unchecked-hash", "-s", str(self._sources), "-p", "/")
        self._run(f"python{debian.PYTHON}", "-m", "compileall", *options, str(self._sources))
        tag = f"cpython-{debian.PYTHON.replace('.', '')}"
        for module in modules:
            source = Path(module.path)
            cached = source.parent / "__pycache__" / f"{source.stem}.{tag}.pyc"
            self._compiled[module] = Entry(str(cached), 0o644, (self._sources / cached).read_bytes())
        shutil.rmtree(self._sources)

    def _run(self, program: str, *words: str) -> str:
        libraries = self._root / f"usr/lib/{platform.machine()}-linux-gnu"
        (loader,) = libraries.glob("ld-linux-*")
        start = (loader, "--library-path", libraries, self._root / "usr/bin" / program)
        return run(*start, *words, cwd=self._root, PYTHONHOME=str(self._root / "usr"), PYTHONPATH="")


def _configured(system: Sequence[Entry], programs: Programs) -> Iterator[Entry]:
    """What the scripts of the packages would have made, and the link that the package python3 would have."""
    yield Entry(PYTHON, link=f"python{debian.PYTHON}")
    paths = {entry.path for entry in system}
    for applet in programs.applets():
        if f"usr/bin/{applet}" not in paths:
            yield Entry(f"usr/bin/{applet}", link="busybox")
    authorities = (entry for entry in system if entry.path.startswith("usr/share/ca-certificates/"))
    yield Entry(CERTIFICATES, 0o644, b"\n".join(entry.data for entry in authorities if entry.data))
    yield from (Entry(path, 0o644, text.encode()) for path, text in SYSTEM_FILES.items())
    yield from (Entry("tmp", 0o1777), Entry("project"))


def _locked_for(arch: str, lock: Path) -> dict[Requirement, str]:
    """The requirements that hold in the image, each with its line for pip. pip would judge markers by its own Python."""
    there = {"python_version": debian.PYTHON, "python_full_version": f"{debian.PYTHON}.0", "platform_machine": arch}
    lines = {}
    for line in lock.read_text().replace("\\\n", "").splitlines():
        if line.startswith("#"):
            continue
        requirement = Requirement(line.partition("--hash")[0])
        if requirement.marker is None or requirement.marker.evaluate(there):
            hashes = " ".join(re.findall(r"--hash=\S+", line))
            lines[requirement] = f"{requirement.name}{requirement.specifier} {hashes}\n"
    return lines


def _dependencies(arch: str, requirements: str, target: Path) -> Iterator[Entry]:
    listed = target.with_suffix(".txt")
    listed.write_text(requirements)
    platforms = [f"--platform=manylinux_2_{minor}_{arch}" for minor in range(_NEWEST_GLIBC, 16, -1)]
    there = (*platforms, f"--platform=manylinux2014_{arch}", f"--python-version={debian.PYTHON}", "--only-binary=:all:")
    options = ("--require-hashes", "--no-deps", "--no-compile", f"--target={target}", f"--requirement={listed}")
    run(sys.executable, "-m", "pip", "install", *there, *options)
    for file in sorted(target.rglob("*")):
        path = file.relative_to(target).as_posix()
        if file.is_file() and not path.startswith("bin/") and not UNUSED_IN_PACKAGES.match(path):
            yield Entry(f"{PACKAGES}/{path}", 0o644, file.read_bytes())


def _wheel_entries(wheel: Path) -> Iterator[Entry]:
    with zipfile.ZipFile(wheel) as archive:
        for name in archive.namelist():
            if name.startswith("shardwright") and not name.endswith("/"):
                yield Entry(f"{PACKAGES}/{name}", 0o644, archive.read(name))
