"""`shardwright image tool`: packs shardwright itself into an image, for the reconciler and for scheduled backups.

The layers are ordered by how often they change: Python with the dependencies, shardwright, the project. Nodes and
registries store the large first one only once.
"""

from __future__ import annotations

import hashlib
import os
import platform
import shutil
import ssl
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from importlib import metadata
from pathlib import Path

from shardwright.app.kubernetes.engine_image import BuiltImage, write_archive
from shardwright.app.project import installed_files
from shardwright.app.project.installed_files import PACKAGES, PYTHON, Files, entries_of
from shardwright.errors import ApplyError
from shardwright.platforms.kubernetes.bundled_image import REGISTRY, USER
from shardwright.platforms.kubernetes.control.images.image_libraries import needed, surroundings
from shardwright.platforms.kubernetes.oci_archive import ARCHITECTURES, Entry, layer, stacked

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


def build_tool_image(
    name: str | None, project: Mapping[str, Path], programs: Sequence[str] = (), cache: Path | None = None
) -> BuiltImage:
    """Build the image for the architecture of this machine.

    Args:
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
    own = [*entries_of(installed_files.own_files()), Entry("usr/bin/shardwright", 0o755, PROGRAM.encode())]
    layers = [_first_layer(added, cache), layer(own)]
    if project:
        layers.append(layer(_copy(f"project/{path}", file) for path, file in project.items()))
    made = stacked(platform.machine(), layers, CONTAINER)
    name = name or f"{REGISTRY}/shardwright:{metadata.version('shardwright')}-{made.digest.partition(':')[2][:12]}"
    return BuiltImage(name, made.digest, made.archive(name))


def _find(program: str) -> Path:
    if found := shutil.which(program):
        return Path(found)
    text = f"there is no program {program} on this machine"
    raise ApplyError("image-source-missing", text, hint="install it, or give its path")


def _first_layer(programs: Files, cache: Path | None) -> bytes:
    """Python, the dependencies, a shell, `programs`, and the libraries of them all."""
    modules = installed_files.python_files() | installed_files.dependency_files()
    modules |= _libraries(modules, programs)
    system = [*_system_entries(), *(_copy(path, file) for path, file in programs.items())]
    if cache is None:
        return layer([*system, *entries_of(modules)])
    kept = cache / f"{_fingerprint(modules, system)}.tar"
    with suppress(OSError):
        return kept.read_bytes()
    made = layer([*system, *entries_of(modules)])
    with suppress(OSError):  # writing the file reports the reason
        cache.mkdir(parents=True, exist_ok=True)
    write_archive(made, kept)
    return made


def _libraries(modules: Files, programs: Files) -> Files:
    """The loader, at the path that programs name. All other libraries stand beside libc, where the loader finds them."""
    linked = [file for path, file in modules.items() if path == PYTHON or path.endswith(".so")]
    paths = needed(linked)
    if programs:
        paths += needed([*programs.values()], "install the program from your distribution")
    packed = {file.resolve() for file in linked} | {file.resolve() for file in modules.values() if ".so." in file.name}
    libraries = [Path(path) for path in paths if Path(path).resolve() not in packed]
    home = next((file.parent for file in libraries if file.name == "libc.so.6"), Path("/lib"))
    return {str(file if file.name.startswith("ld-") else home / file.name)[1:]: file for file in libraries}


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
    try:
        return Entry(path, 0o755 if file.stat().st_mode & 0o100 else 0o644, file.read_bytes())
    except OSError as error:
        raise ApplyError("image-source-missing", f"{file}: {error.strerror}", hint="make it readable") from None


def _fingerprint(modules: Files, system: Sequence[Entry]) -> str:
    """Changes with each file of the first layer, and with the code that packs them."""
    digest = hashlib.sha256(Path(installed_files.__file__).read_bytes() + layer(system))
    for path, file in sorted(modules.items()):
        facts = file.stat()
        digest.update(os.fsencode(f"{path} {facts.st_size} {facts.st_mtime_ns}\n"))
    return digest.hexdigest()[:32]
