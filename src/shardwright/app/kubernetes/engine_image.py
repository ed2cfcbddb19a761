"""`shardwright image build`: packs the bundled engine into an image, for clusters that can't reach a registry.

Bundles for several architectures make one image. Each node's containerd takes the part for its own architecture.
"""

from __future__ import annotations

import platform
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from shardwright.errors import ApplyError, PlanError
from shardwright.platforms.hosts.bundle.archive import read_bundle, read_manifest
from shardwright.platforms.hosts.bundle.lookup import default_bundle
from shardwright.platforms.hosts.bundle.manifest import SHELL, VALKEY_REPOSITORY, Manifest
from shardwright.platforms.kubernetes.bundled_image import EngineFiles, engine_image, image_name, own_shell
from shardwright.platforms.kubernetes.control.images.image_libraries import surroundings
from shardwright.platforms.kubernetes.nodes import NodeImage
from shardwright.platforms.kubernetes.oci_archive import Image, joined
from shardwright.whole_files import write_whole

Bundles = Sequence[Path | None]
"""Archives of `shardwright bundle build`, one for each architecture. None is the default bundle."""


@dataclass(frozen=True, slots=True)
class BuiltImage:
    """An image: its name, digest and archive."""

    name: str
    digest: str
    archive: bytes


def build_image(bundles: Bundles = (None,), busybox: Path | None = None) -> BuiltImage:
    """Build the container image of an engine.

    Args:
        bundles: the engine for each architecture.
        busybox: the shell for a bundle that has none; None: this machine's.

    Raises:
        SpecError: a bundle is damaged.
        PlanError: ``bundles-unlike``.
        ApplyError: codes ``bundle-...`` and ``image-...``.
    """
    name = image_name([*map(_engine, _manifests(bundles))])
    made = joined([_image(bundle or default_bundle(), busybox) for bundle in bundles])
    return BuiltImage(name, made.digest, made.archive(name))


def node_image(bundles: Bundles = (None,)) -> NodeImage:
    """Return the image that `build_image` would build. Reads only the manifests yet, so it needs no shell."""
    manifests, built = _manifests(bundles), cache(lambda: build_image(bundles))
    return NodeImage(
        name=image_name([*map(_engine, manifests)]),
        arches=tuple(manifest.arch for manifest in manifests),
        build_command=_build_command(manifests[0]),
        archive=lambda: built().archive,
        digest=lambda: built().digest,
    )


def _manifests(bundles: Bundles) -> list[Manifest]:
    """Pods move between nodes with their data, so all architectures must get the same version."""
    found = [read_manifest(bundle or default_bundle()) for bundle in bundles]
    unlike = [one.arch for one in found if (one.product, one.version) != (found[0].product, found[0].version)]
    twice = [arch for arch, number in Counter(one.arch for one in found).items() if number > 1]
    if unlike or twice:
        has = ", ".join(f"{one.product} {one.version} for {one.arch}" for one in found)
        text = f"the bundles have {has}; wanted one version, and one bundle for each architecture"
        if twice:
            hint = (
                f"name only one bundle for {twice[0]}; for another architecture: {_build_command(found[0])} --arch ARCH"
            )
        else:
            hint = f"replace the bundle for {unlike[0]}: {_build_command(found[0])} --arch {unlike[0]}"
        raise PlanError("bundles-unlike", text, hint=hint)
    return found


def _build_command(like: Manifest) -> str:
    """The command that builds the same engine with a shell, without `--arch`."""
    origins = (one.origin for one in like.packages if one.name.startswith(like.product))
    origin = next(origins, "stable")
    if origin == VALKEY_REPOSITORY:
        return f"shardwright bundle build --version {like.version} --repository valkey --with-shell"
    suite = origin.split()[-1].removesuffix("-security").removesuffix("-updates")
    product = " --product redis" if like.product == "redis" else ""
    return f"shardwright bundle build --version {like.version} --suite {suite} --with-shell" + product


def _image(bundle: Path, busybox: Path | None) -> Image:
    manifest, contents = read_bundle(bundle)
    if SHELL in contents:
        return engine_image(_engine(manifest), contents, own_shell(contents[SHELL]))
    if manifest.arch != platform.machine():
        text = f"{bundle} has no shell, and the programs of this machine do not run on {manifest.arch}"
        raise ApplyError("image-no-busybox", text, hint=f"{_build_command(manifest)} --arch {manifest.arch}")
    return engine_image(_engine(manifest), contents, surroundings(busybox))


def _engine(manifest: Manifest) -> EngineFiles:
    return EngineFiles(
        product=manifest.product,
        version=manifest.version,
        arch=manifest.arch,
        files={file.path: (int(file.mode, 8), file.sha256) for file in manifest.files},
        links=dict(manifest.links),
        interpreters=tuple((i.path, i.offset, i.size) for i in manifest.interpreters),
        loader=manifest.loader,
    )


def write_archive(archive: bytes | Iterable[bytes], output: Path) -> None:
    """Write the file whole or not at all.

    Raises:
        ApplyError: ``image-unwritable``.
    """
    with writing_archive(output):
        write_whole(output, archive)


@contextmanager
def writing_archive(output: Path) -> Iterator[None]:
    """Turn an `OSError` into ``image-unwritable``."""
    try:
        yield
    except OSError as error:
        raise ApplyError("image-unwritable", f"{output}: {error.strerror}", hint="name another place") from None
