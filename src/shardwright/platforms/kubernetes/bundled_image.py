"""The container image of a bundled engine: the server, a shell with tools, and the libraries that they need. Pure.

Pods run scripts that need `busybox`, so it is part of every image. The image name has a registry that can't exist (RFC
2606), so no node ever tries to pull it.

The tag depends only on the bundles. If a bundle has no shell, that comes from the machine that makes the image. If it
changed the tag, a deploy from another machine would restart every server.
"""

from __future__ import annotations

import hashlib
import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from shardwright.errors import ApplyError
from shardwright.platforms.kubernetes.oci_archive import Entry, Image, image

REGISTRY = "shardwright.invalid"
ENGINE = "opt/engine"
USER = "999:999"
LAYOUT = 1
"""Increase this when images are built differently, so that nodes get new ones."""
_APPLETS = re.compile(rb"\[\0\[\[\0(?:[\w.-]+\0)+")
"""The table in busybox with the names of its tools. It is sorted, so the commands ``[`` and ``[[`` come first."""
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
        files: path -> (mode, sha256).
        links: path -> name of a file in the same directory.
        interpreters: (path, offset, size): where an executable has the path of its loader.
        loader: path of the loader in the bundle; empty if it has none.
    """

    product: str
    version: str
    arch: str
    files: Mapping[str, tuple[int, str]]
    links: Mapping[str, str]
    interpreters: tuple[tuple[str, int, int], ...] = ()
    loader: str = ""


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The shell of an image. Paths are absolute.

    Attributes:
        busybox: the program file; None if it is among the programs of the bundle.
        applets: names of the tools in it: ``sh``, ``sed``, ``nc``, ...
        libraries: path -> content of the shared libraries and loaders that busybox and the engine need.
    """

    busybox: bytes | None
    applets: tuple[str, ...]
    libraries: Mapping[str, bytes]


def own_shell(busybox: bytes) -> Surroundings:
    """The shell of a bundle. It may be for another architecture, so it can't be asked for its tools.

    Raises:
        ApplyError: ``image-no-busybox``.
    """
    found = _APPLETS.search(busybox)
    applets = tuple(found[0].decode().split("\0")[:-1]) if found else ()
    if "sh" not in applets:
        hint = "build the bundle from another --suite"
        raise ApplyError("image-no-busybox", "the busybox of the bundle does not list the tool sh", hint=hint)
    return Surroundings(None, applets, {})


def engine_image(engine: EngineFiles, contents: Mapping[str, bytes], around: Surroundings) -> Image:
    """Build the image for one architecture, from the `contents` of the files. The same arguments give the same digest."""
    files = dict(contents)
    for path, offset, size in engine.interpreters:
        files[path] = _with_loader(files[path], engine.loader, offset, size)
    programs = {posixpath.basename(p) for p in (*engine.files, *engine.links) if p.startswith("bin/")}
    entries = [
        *(Entry(f"{ENGINE}/{path}", mode, files[path]) for path, (mode, _) in engine.files.items()),
        *(Entry(f"{ENGINE}/{path}", link=target) for path, target in engine.links.items()),
        *(Entry(f"usr/local/bin/{name}", link=f"/{ENGINE}/bin/{name}") for name in programs),
        *(Entry(path.lstrip("/"), 0o755, data) for path, data in around.libraries.items()),
        Entry("bin/busybox", 0o755, around.busybox, "" if around.busybox else f"/{ENGINE}/bin/busybox"),
        *(Entry(f"bin/{name}", link="busybox") for name in around.applets if name != "busybox"),
        *(Entry(path, 0o644, text.encode()) for path, text in _ACCOUNTS.items()),
        Entry("tmp", 0o1777),
    ]
    container = {"User": USER, "Env": ["PATH=/usr/local/bin:/bin"], "Cmd": [f"{engine.product}-server"]}
    return image(engine.arch, entries, container)


def image_name(engines: Sequence[EngineFiles]) -> str:
    """The name of the image on the nodes: a registry that does not exist, and a tag that is unique to these engines."""
    tag = hashlib.sha256("".join(sorted(map(_about, engines))).encode()).hexdigest()[:12]
    return f"{REGISTRY}/{engines[0].product}:{engines[0].version}-{tag}"


def _about(engine: EngineFiles) -> str:
    files = sorted((path, *facts) for path, facts in engine.files.items())
    return repr((LAYOUT, engine.arch, files, sorted(engine.links.items()), engine.interpreters, engine.loader))


def _with_loader(data: bytes, loader: str, offset: int, size: int) -> bytes:
    """The executable, with the path that its loader has in the image."""
    path = f"/{ENGINE}/{loader}".encode()
    return data[:offset] + path.ljust(size, b"\0") + data[offset + size :]
