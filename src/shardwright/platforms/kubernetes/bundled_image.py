"""The container image of a bundled engine: the server, a shell with tools, and the libraries that they need. Pure.

Pods run scripts that need `busybox`, so it is part of every image. The image name has a registry that can't exist (RFC
2606), so no node ever tries to pull it.

The tag depends only on the engine. The shell and the libraries come from the machine that makes the image. If they
changed the tag, a deploy from another machine would restart every server.
"""

from __future__ import annotations

import hashlib
import posixpath
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from shardwright.platforms.kubernetes.oci_archive import Entry, Image, image

REGISTRY = "shardwright.invalid"
ENGINE = "opt/engine"
USER = "999:999"
LAYOUT = 1
"""Increase this when images are built differently, so that nodes get new ones."""
_ACCOUNTS = {
    "etc/passwd": "root:x:0:0:root:/:/bin/sh\nserver:x:999:999:server:/data:/bin/sh\n",
    "etc/group": "root:x:0:\nserver:x:999:\n",
}


@dataclass(frozen=True, slots=True)
class EngineFiles:
    """The files of a bundle, for an image. Paths are relative to the bundle.

    Attributes:
        product: ``redis`` or ``valkey``.
        version: the version of the server.
        arch: ``x86_64`` or ``aarch64``.
        files: path -> (content, mode).
        links: path -> name of a file in the same directory.
        interpreters: (path, offset, size): where an executable has the path of its loader.
        loader: path of the loader in the bundle; empty if it has none.
    """

    product: str
    version: str
    arch: str
    files: Mapping[str, tuple[bytes, int]]
    links: Mapping[str, str]
    interpreters: tuple[tuple[str, int, int], ...] = ()
    loader: str = ""


@dataclass(frozen=True, slots=True)
class Surroundings:
    """What an image takes from the machine on which it is built. Paths are absolute.

    Attributes:
        busybox: the program file.
        applets: names of the tools in it: ``sh``, ``sed``, ``nc``, ...
        libraries: path -> content of the shared libraries and loaders that busybox and the engine need.
    """

    busybox: bytes
    applets: tuple[str, ...]
    libraries: Mapping[str, bytes]


def engine_image(engine: EngineFiles, around: Surroundings) -> Image:
    """Build the image. The same arguments always give the same digest."""
    files = {f"{ENGINE}/{path}": Entry(f"{ENGINE}/{path}", mode, data) for path, (data, mode) in engine.files.items()}
    for path, offset, size in engine.interpreters:
        entry = files[f"{ENGINE}/{path}"]
        files[entry.path] = Entry(entry.path, entry.mode, _with_loader(entry.data or b"", engine.loader, offset, size))
    programs = {posixpath.basename(p) for p in (*engine.files, *engine.links) if p.startswith("bin/")}
    entries = [
        *files.values(),
        *(Entry(f"{ENGINE}/{path}", link=target) for path, target in engine.links.items()),
        *(Entry(f"usr/local/bin/{name}", link=f"/{ENGINE}/bin/{name}") for name in programs),
        *(Entry(path.lstrip("/"), 0o755, data) for path, data in around.libraries.items()),
        Entry("bin/busybox", 0o755, around.busybox),
        *(Entry(f"bin/{name}", link="busybox") for name in around.applets if name != "busybox"),
        *(Entry(path, 0o644, text.encode()) for path, text in _ACCOUNTS.items()),
        Entry("tmp", 0o1777),
    ]
    container = {"User": USER, "Env": ["PATH=/usr/local/bin:/bin"], "Cmd": [f"{engine.product}-server"]}
    return image(engine.arch, _with_parents(entries), container)


def image_name(engine: EngineFiles) -> str:
    """The name of the image on the nodes: a registry that does not exist, and a tag that is unique to this engine."""
    files = sorted((path, mode, hashlib.sha256(data).hexdigest()) for path, (data, mode) in engine.files.items())
    about = repr((LAYOUT, engine.arch, files, sorted(engine.links.items()), engine.interpreters, engine.loader))
    return f"{REGISTRY}/{engine.product}:{engine.version}-{hashlib.sha256(about.encode()).hexdigest()[:12]}"


def _with_loader(data: bytes, loader: str, offset: int, size: int) -> bytes:
    """The executable, with the path that its loader has in the image."""
    path = f"/{ENGINE}/{loader}".encode()
    return data[:offset] + path.ljust(size, b"\0") + data[offset + size :]


def _with_parents(entries: Iterable[Entry]) -> list[Entry]:
    """The entries and all their parent directories, sorted by path."""
    found = {entry.path: entry for entry in entries}
    for path in list(found):
        while path := posixpath.dirname(path):
            found.setdefault(path, Entry(path))
    return [found[path] for path in sorted(found)]
