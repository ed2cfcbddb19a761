"""`shardwright image build`: packs the bundled engine into an image, for clusters that can't reach a registry."""

from __future__ import annotations

import os
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from shardwright.platforms.hosts.bundle.archive import read_bundle
from shardwright.platforms.hosts.bundle.lookup import default_bundle
from shardwright.platforms.kubernetes.bundled_image import EngineFiles, engine_image, image_name
from shardwright.platforms.kubernetes.control.image_libraries import surroundings
from shardwright.platforms.kubernetes.nodes import NodeImage


@dataclass(frozen=True, slots=True)
class BuiltImage:
    """An image: its name, digest and archive."""

    name: str
    digest: str
    archive: bytes


def build_image(bundle: Path | None = None, busybox: Path | None = None) -> BuiltImage:
    """Build the container image of an engine.

    Args:
        bundle: an archive of `shardwright bundle build`; None: the default bundle.
        busybox: the image's shell; None: this machine's.

    Raises:
        SpecError: the bundle is damaged.
        ApplyError: codes ``bundle-...`` and ``image-...``.
    """
    engine = _engine(bundle)
    made = engine_image(engine, surroundings(busybox))
    name = image_name(engine)
    return BuiltImage(name, made.digest, made.archive(name))


def node_image(bundle: Path | None = None) -> NodeImage:
    """Return the image that `build_image` would build. Builds nothing yet, so it needs no shell."""
    engine, built = _engine(bundle), cache(lambda: build_image(bundle))
    return NodeImage(image_name(engine), engine.arch, lambda: built().archive, lambda: built().digest)


def _engine(bundle: Path | None) -> EngineFiles:
    manifest, contents = read_bundle(bundle or default_bundle())
    modes = {file.path: int(file.mode, 8) for file in manifest.files}
    return EngineFiles(
        product=manifest.product,
        version=manifest.version,
        arch=manifest.arch,
        files={path: (data, modes[path]) for path, data in contents.items()},
        links=dict(manifest.links),
        interpreters=tuple((i.path, i.offset, i.size) for i in manifest.interpreters),
        loader=manifest.loader,
    )


def write_image(built: BuiltImage, output: Path) -> None:
    """Write the archive whole or not at all."""
    part = output.with_name(f".{output.name}.{os.getpid()}")
    try:
        part.write_bytes(built.archive)
        part.replace(output)
    finally:
        part.unlink(missing_ok=True)
