"""Builds container images as OCI archives, without a registry or a container engine. Pure.

By default, layers are not compressed, because different versions of zlib give different bytes. So the same files always
give the same digest.
"""

from __future__ import annotations

import gzip
import hashlib
import json
import posixpath
import tarfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
"""CPU architectures: the name that the machine uses, and the one in images."""
_KIND = "application/vnd.oci.image"


@dataclass(frozen=True, slots=True)
class Entry:
    """A file, directory or symbolic link in an image. Root owns all of them.

    Attributes:
        path: path in the image, without a leading slash.
        mode: permissions.
        data: content of a file; None for a directory or a link.
        link: target of a symbolic link; otherwise empty.
    """

    path: str
    mode: int = 0o755
    data: bytes | None = None
    link: str = ""


@dataclass(frozen=True, slots=True)
class Streamed:
    """Bytes that need not be in memory. Each call of `parts` gives all of them, in order."""

    size: int
    parts: Callable[[], Iterable[bytes]]

    @classmethod
    def of(cls, data: bytes) -> Streamed:
        """Bytes that are in memory."""
        return cls(len(data), lambda: (data,))

    @classmethod
    def chained(cls, pieces: Sequence[Streamed]) -> Streamed:
        """One piece after the other."""

        def parts() -> Iterator[bytes]:
            for piece in pieces:
                yield from piece.parts()

        return cls(sum(piece.size for piece in pieces), parts)

    def whole(self) -> bytes:
        """All of it in memory."""
        return b"".join(self.parts())

    def sha256(self) -> str:
        """Its hash, in hexadecimal."""
        digest = hashlib.sha256()
        for part in self.parts():
            digest.update(part)
        return digest.hexdigest()


@dataclass(frozen=True, slots=True)
class Image:
    """An image, or an index of images.

    Attributes:
        descriptor: refers to its manifest, or to the index.
        blobs: all its parts, by their SHA-256 hash (hexadecimal).
        arch: its architecture; empty for an index.
    """

    descriptor: Mapping[str, Any]
    blobs: Mapping[str, Streamed]
    arch: str = ""

    @property
    def digest(self) -> str:
        """``sha256:...``. Container runtimes identify the image by it. It does not depend on the name."""
        return str(self.descriptor["digest"])

    def archive(self, name: str) -> bytes:
        """The result of `streamed_archive`, in memory."""
        return self.streamed_archive(name).whole()

    def streamed_archive(self, name: str) -> Streamed:
        """The OCI archive.

        A container runtime imports the image from it as `name`, which must have a registry and a tag.
        """
        named = {**self.descriptor, "annotations": {"io.containerd.image.name": name}}
        files = {
            "oci-layout": _json({"imageLayoutVersion": "1.0.0"}),
            "index.json": _json({"schemaVersion": 2, "manifests": [named]}),
            **{f"blobs/sha256/{digest}": self.blobs[digest] for digest in sorted(self.blobs)},
        }
        return _tar([_member(Entry(path, 0o644), content) for path, content in files.items()])


def image(arch: str, entries: Iterable[Entry], container: Mapping[str, Any]) -> Image:
    """Build an image with one layer. For the arguments, see `stacked`."""
    return stacked(arch, [layer(entries)], container)


def layer(entries: Iterable[Entry], set_aside: Callable[[bytes], Streamed] = Streamed.of) -> Streamed:
    """A layer with the entries and all their parent directories. Of two entries with one path, the later one counts.

    A layer is sorted, so each file must wait until all are known. `set_aside` can let it wait outside of the memory.
    """
    members = {}
    for entry in entries:
        members[entry.path] = _member(entry, None if entry.data is None else set_aside(entry.data))
    for path in list(members):
        while (path := posixpath.dirname(path)) and path not in members:
            members[path] = _member(Entry(path), None)
    return _tar([members[path] for path in sorted(members)])


def stacked(arch: str, layers: Sequence[Streamed], container: Mapping[str, Any], *, compress: bool = False) -> Image:
    """Build an image.

    Args:
        arch: ``x86_64`` or ``aarch64``.
        layers: results of `layer`, the lowest first.
        container: settings of the container, with the names of the OCI image specification: ``User``, ``Cmd``, ``Env``,
            ...
        compress: for an image that nodes pull from a registry.
    """
    packed = [_described("layer.v1.tar", data) for data in layers]
    contents = [one["digest"] for one in packed]
    if compress:
        layers = [Streamed.of(gzip.compress(data.whole(), compresslevel=6, mtime=0)) for data in layers]
        packed = [_described("layer.v1.tar+gzip", data) for data in layers]
    config = _json(
        {
            **_platform(arch),
            "config": dict(container),
            "rootfs": {"type": "layers", "diff_ids": contents},
        }
    )
    manifest = _json(
        {
            "schemaVersion": 2,
            "mediaType": f"{_KIND}.manifest.v1+json",
            "config": _described("config.v1+json", config),
            "layers": packed,
        }
    )
    blobs = {one["digest"].removeprefix("sha256:"): data for one, data in zip(packed, layers, strict=True)}
    blobs |= {data.sha256(): data for data in (config, manifest)}
    return Image(_described("manifest.v1+json", manifest), blobs, arch)


def joined(images: Sequence[Image]) -> Image:
    """One image with those for several architectures. It has the same digest on all of them."""
    if len(images) == 1:
        return images[0]
    listed = [{**one.descriptor, "platform": _platform(one.arch)} for one in sorted(images, key=lambda one: one.arch)]
    index = _json({"schemaVersion": 2, "mediaType": f"{_KIND}.index.v1+json", "manifests": listed})
    blobs = {digest: data for one in images for digest, data in one.blobs.items()}
    return Image(_described("index.v1+json", index), {**blobs, index.sha256(): index})


def _platform(arch: str) -> dict[str, str]:
    return {"architecture": ARCHITECTURES[arch], "os": "linux"}


def _described(kind: str, data: Streamed) -> dict[str, Any]:
    """The descriptor with which other parts of an image refer to these bytes."""
    return {"mediaType": f"{_KIND}.{kind}", "digest": f"sha256:{data.sha256()}", "size": data.size}


def _json(value: object) -> Streamed:
    return Streamed.of(json.dumps(value, sort_keys=True, separators=(",", ":")).encode())


def _member(entry: Entry, content: Streamed | None) -> Streamed:
    """An entry as a part of a tar archive, with `content` in place of its data. Root owns it, and it has no time."""
    info = tarfile.TarInfo(entry.path)
    info.mode = entry.mode
    if entry.link:
        info.type, info.linkname = tarfile.SYMTYPE, entry.link
    elif content is None:
        info.type = tarfile.DIRTYPE
    else:
        info.size = content.size
        header = Streamed.of(info.tobuf(tarfile.PAX_FORMAT))
        return Streamed.chained([header, content, _zeros(-content.size % tarfile.BLOCKSIZE)])
    return Streamed.of(info.tobuf(tarfile.PAX_FORMAT))


def _tar(members: Sequence[Streamed]) -> Streamed:
    """The archive ends with two empty blocks, and is filled up to a whole record."""
    blocks = Streamed.chained([*members, _zeros(2 * tarfile.BLOCKSIZE)])
    return Streamed.chained([blocks, _zeros(-blocks.size % tarfile.RECORDSIZE)])


def _zeros(size: int) -> Streamed:
    return Streamed(size, lambda: (bytes(size),))
