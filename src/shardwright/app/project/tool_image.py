"""`shardwright image tool`: packs shardwright itself into an image, for the reconciler and for scheduled backups.

The layers are ordered by how often they change: Python with the dependencies, shardwright, the project. Nodes and
registries store the large first one only once. Files wait in a temporary file, so the image is never in memory.
"""

from __future__ import annotations

import hashlib
import os
import platform
import shutil
import ssl
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from importlib import metadata
from itertools import chain
from pathlib import Path
from typing import IO

from shardwright.app.kubernetes.engine_image import write_archive, writing_archive
from shardwright.app.project import installed_files
from shardwright.app.project.installed_files import PACKAGES, PYTHON, Files, entries_of
from shardwright.errors import ApplyError
from shardwright.platforms.kubernetes.bundled_image import REGISTRY, USER
from shardwright.platforms.kubernetes.control.images.image_libraries import (
    needed,
    place_in_image,
    read_image_file,
    surroundings,
)
from shardwright.platforms.kubernetes.oci_archive import ARCHITECTURES, Entry, Streamed, layer, stacked

CERTIFICATES = "etc/ssl/certs/ca-certificates.crt"
CONTAINER = {
    "User": USER,
    "Entrypoint": ["shardwright"],
    "WorkingDir": "/project",
    "Env": [
        "PATH=/usr/bin:/bin",
        "HOME=/tmp",
        "USER=shardwright",
        f"PYTHONPATH=/{PACKAGES}",
        "PYTHONUNBUFFERED=1",
        "PYTHONUTF8=1",
        f"SSL_CERT_FILE=/{CERTIFICATES}",
    ],
}
PROGRAM = f'#!/{PYTHON}\nfrom shardwright.frontends.cli import main\n\nmain(prog_name="shardwright")\n'
SYSTEM_FILES = {
    "etc/passwd": "root:x:0:0:root:/:/bin/sh\nshardwright:x:999:999:shardwright:/tmp:/bin/sh\n",
    "etc/group": "root:x:0:\nshardwright:x:999:\n",
    "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
}
_PART = 1 << 20


def write_tool_image(
    output: Path, name: str | None, project: Mapping[str, Path], programs: Sequence[str], cache: Path | None
) -> tuple[str, str]:
    """Write the image for the architecture of this machine. Returns its name and its digest.

    Args:
        output: the archive.
        name: its name; None: a name that is unique to its content, in a registry that does not exist.
        project: the files of its working directory, by their paths there.
        programs: names or paths of programs to add.
        cache: a directory that keeps the first layer.

    Raises:
        ApplyError: codes ``image-...``.
    """
    if platform.system() != "Linux" or platform.machine() not in ARCHITECTURES:
        text = f"this machine is {platform.system()} on {platform.machine()}; wanted Linux on x86_64 or aarch64"
        raise ApplyError("image-source-missing", text, hint="build the image on Linux, or from the Containerfile")
    added = {f"usr/bin/{Path(program).name}": _find(program) for program in programs}
    copies = [_copy(path, file) for path, file in added.items()]
    with ExitStack() as held:
        set_aside = spool_beside(output, held)
        program = Entry("usr/bin/shardwright", 0o755, PROGRAM.encode())
        own = layer(chain(entries_of(installed_files.own_files()), [program]), set_aside)
        modules = installed_files.python_files() | installed_files.dependency_files()
        modules |= _libraries(modules, added)
        layers = [_first_layer([*_system_entries(), *copies], modules, cache, set_aside, held), own]
        if project:
            layers.append(layer((_copy(f"project/{path}", file) for path, file in project.items()), set_aside))
        made = stacked(platform.machine(), layers, CONTAINER)
        name = name or f"{REGISTRY}/shardwright:{metadata.version('shardwright')}-{made.digest.partition(':')[2][:12]}"
        write_archive(made.streamed_archive(name).parts(), output)
    return name, made.digest


def spool_beside(output: Path, held: ExitStack) -> Callable[[bytes], Streamed]:
    """A function that moves bytes into a file without a name, until `held` closes. ``$TMPDIR`` may be in memory."""
    with writing_archive(output):
        file = held.enter_context(tempfile.TemporaryFile(buffering=0, dir=output.parent))  # noqa: SIM115

    def set_aside(data: bytes) -> Streamed:
        start, rest = file.tell(), memoryview(data)
        with writing_archive(output):
            while rest:
                rest = rest[file.write(rest) :]
        return _stretch(file, start, len(data))

    return set_aside


def _stretch(file: IO[bytes], start: int, size: int) -> Streamed:
    def parts() -> Iterator[bytes]:
        for done in range(0, size, _PART):
            yield os.pread(file.fileno(), min(_PART, size - done), start + done)

    return Streamed(size, parts)


def _find(program: str) -> Path:
    if found := shutil.which(program):
        return Path(found)
    text = f"there is no program {program} on this machine"
    raise ApplyError("image-source-missing", text, hint="install it, or give its path")


def _first_layer(
    system: Sequence[Entry], modules: Files, cache: Path | None, set_aside: Callable[[bytes], Streamed], held: ExitStack
) -> Streamed:
    """A shell and added programs; Python, the dependencies, and the libraries of them all."""
    entries = chain(system, entries_of(modules))
    if cache is None:
        return layer(entries, set_aside)
    kept = cache / f"{_fingerprint(modules, system)}.tar"
    with suppress(OSError):
        file = held.enter_context(kept.open("rb"))
        return _stretch(file, 0, os.fstat(file.fileno()).st_size)
    made = layer(entries, set_aside)
    with suppress(OSError):  # writing the file reports the reason
        cache.mkdir(parents=True, exist_ok=True)
    write_archive(made.parts(), kept)
    return made


def _libraries(modules: Files, programs: Files) -> Files:
    """The libraries that Python, its modules and added programs are linked with."""
    linked = [file for path, file in modules.items() if path == PYTHON or path.endswith(".so")]
    paths = needed(linked)
    if programs:
        paths += needed([*programs.values()], "install the program from your distribution")
    packed = {file.resolve() for file in linked} | {file.resolve() for file in modules.values() if ".so." in file.name}
    return {_place(path, paths)[1:]: Path(path) for path in paths if Path(path).resolve() not in packed}


def _place(library: str, among: Sequence[str]) -> str:
    """A Python that brings its own libraries, as conda's does, finds them by relative paths.

    They move to /usr with it, and so stay apart from the system's libraries of the same names, which an added
    program may need.
    """
    plain = Path(os.path.normpath(library))
    if plain != Path(library) and plain.is_relative_to(sys.base_prefix):
        return str("/usr" / plain.relative_to(sys.base_prefix))
    return place_in_image(library, among)


def _system_entries() -> Iterator[Entry]:
    """The shell, with which a drill unpacks the bundled engine, and the files that programs expect."""
    if not shutil.which("busybox"):
        text = "the image's shell is busybox, and there is none on this machine"
        raise ApplyError("image-no-busybox", text, hint="install it (Debian: apt-get install busybox)")
    shell = surroundings()
    yield Entry("bin/busybox", 0o755, shell.busybox)
    yield from (Entry(f"bin/{name}", link="busybox") for name in shell.applets if name != "busybox")
    yield from (Entry(path[1:], 0o755, data) for path, data in shell.libraries.items())
    yield from (Entry(path, 0o644, text.encode()) for path, text in SYSTEM_FILES.items())
    yield from (Entry("tmp", 0o1777), Entry("project"))
    if trusted := ssl.get_default_verify_paths().cafile:
        yield _copy(CERTIFICATES, Path(trusted))


def _copy(path: str, file: Path) -> Entry:
    data = read_image_file(file)
    return Entry(path, 0o755 if file.stat().st_mode & 0o100 else 0o644, data)


def _fingerprint(modules: Files, system: Sequence[Entry]) -> str:
    """Changes with each file of the first layer, and with the code that packs them."""
    digest = hashlib.sha256(Path(installed_files.__file__).read_bytes())
    for part in layer(system).parts():
        digest.update(part)
    for path, file in sorted(modules.items()):
        facts = file.stat()
        digest.update(os.fsencode(f"{path} {facts.st_size} {facts.st_mtime_ns}\n"))
    return digest.hexdigest()[:32]
