"""Builds container images as OCI archives, without a registry or a container engine. Pure.

By default, layers are not compressed, because different versions of zlib give different bytes. So the same files always
give the same digest.
"""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import posixpath
import tarfile
from collections.abc import Iterable, Mapping, Sequence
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
class Image:
    """An image, or an index of images.

    Attributes:
        descriptor: refers to its manifest, or to the index.
        blobs: all its parts, by their SHA-256 hash (hexadecimal).
        arch: its architecture; empty for an index.
    """

    descriptor: Mapping[str, Any]
    blobs: Mapping[str, bytes]
    arch: str = ""

    @property
    def digest(self) -> str:
        """``sha256:...``. Container runtimes identify the image by it. It does not depend on the name."""
        return str(self.descriptor["digest"])

    def archive(self, name: str) -> bytes:
        """The OCI archive.

        A container runtime imports the image from it as `name`, which must have a registry and a tag.
        """
        named = {**self.descriptor, "annotations": {"io.containerd.image.name": name}}
        return _tar(
            [
                Entry("oci-layout", 0o644, _json({"imageLayoutVersion": "1.0.0"})),
                Entry("index.json", 0o644, _json({"schemaVersion": 2, "manifests": [named]})),
                *(Entry(f"blobs/sha256/{digest}", 0o644, data) for digest, data in sorted(self.blobs.items())),
            ]
        )


def image(arch: str, entries: Iterable[Entry], container: Mapping[str, Any]) -> Image:
    """Build an image with one layer. For the arguments, see `stacked`."""
    return stacked(arch, [layer(entries)], container)


def layer(entries: Iterable[Entry]) -> bytes:
    """A layer with the entries and all their parent directories. Of two entries with one path, the later one counts."""
    found = {entry.path: entry for entry in entries}
    for path in list(found):
        while path := posixpath.dirname(path):
            found.setdefault(path, Entry(path))
    return _tar(found[path] for path in sorted(found))


def stacked(arch: str, layers: Sequence[bytes], container: Mapping[str, Any], *, compress: bool = False) -> Image:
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
        layers = [gzip.compress(data, compresslevel=6, mtime=0) for data in layers]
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
    blobs |= {hashlib.sha256(data).hexdigest(): data for data in (config, manifest)}
    return Image(_described("manifest.v1+json", manifest), blobs, arch)


def joined(images: Sequence[Image]) -> Image:
    """One image with those for several architectures. It has the same digest on all of them."""
    if len(images) == 1:
        return images[0]
    listed = [{**one.descriptor, "platform": _platform(one.arch)} for one in sorted(images, key=lambda one: one.arch)]
    index = _json({"schemaVersion": 2, "mediaType": f"{_KIND}.index.v1+json", "manifests": listed})
    blobs = {digest: data for one in images for digest, data in one.blobs.items()}
    return Image(_described("index.v1+json", index), {**blobs, hashlib.sha256(index).hexdigest(): index})


def _platform(arch: str) -> dict[str, str]:
    return {"architecture": ARCHITECTURES[arch], "os": "linux"}


def _described(kind: str, data: bytes) -> dict[str, Any]:
    """The descriptor with which other parts of an image refer to these bytes."""
    digest = f"sha256:{hashlib.sha256(data).hexdigest()}"
    return {"mediaType": f"{_KIND}.{kind}", "digest": digest, "size": len(data)}


def _json(value: object) -> bytes:
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()


def _tar(entries: Iterable[Entry]) -> bytes:
    """A tar archive in which root owns everything, and without timestamps."""
    raw = io.BytesIO()
    with tarfile.open(fileobj=raw, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for entry in entries:
            info = tarfile.TarInfo(entry.path)
            info.mode = entry.mode
            if entry.link:
                info.type, info.linkname = tarfile.SYMTYPE, entry.link
            elif entry.data is None:
                info.type = tarfile.DIRTYPE
            else:
                info.size = len(entry.data)
            tar.addfile(info, io.BytesIO(entry.data or b""))
    return raw.getvalue()
