"""Finds the bundle for a deploy: the one in `cluster.yml`, or the one that is part of this package."""

from __future__ import annotations

import shlex
from pathlib import Path

from shardwright.engines.version import Version, VersionRange
from shardwright.errors import ApplyError, Problem, SpecError
from shardwright.platforms.hosts.bundle.archive import read_manifest, sha256_of, verify_bundle
from shardwright.platforms.hosts.bundle.facts import BundleFacts
from shardwright.platforms.hosts.bundle.install import install_script
from shardwright.platforms.hosts.bundle.manifest import Manifest
from shardwright.spec.model import EngineChoice, Product

ENGINE = Path(__file__).parent / "engine.tar.gz"
"""The default bundle. hatch_build.py creates it when the package is built."""


def default_bundle() -> Path:
    """The path of the bundle that is part of this package.

    Raises:
        ApplyError: ``bundle-not-included``.
    """
    if not ENGINE.is_file():
        raise ApplyError(
            "bundle-not-included",
            "this package was built without the bundled engine, for example because Debian could not be reached",
            hint="use the hosts' packages (engine: valkey or redis); or make a bundle and name it in engine.bundle: "
            "shardwright bundle build; for a backup or restore, name a server of this machine: --data server=FILE; "
            "to install again with the engine, see  shardwright explain install",
        )
    return ENGINE


def facts_for(choice: EngineChoice) -> BundleFacts:
    """The bundle of a spec: the one that it names, which is verified here, or the one that is part of this package.

    Raises:
        SpecError: the bundle is damaged, or its version is not in the wanted range (``bundle-version``).
        ApplyError: there is no default bundle (``bundle-not-included``).
    """
    facts = facts_of(Path(choice.bundle)) if choice.bundle else default_facts()
    wanted = VersionRange.parse(choice.version)
    if not wanted.contains(Version.parse(facts.version)):
        build = f"shardwright bundle build --version {shlex.quote(choice.version)}"
        build += " --product redis" if choice.product is Product.REDIS else ""
        hint = f"write the bundle's version, or build one that fits and name it in engine.bundle: {build}"
        problem = Problem(
            "bundle-version", "engine.version", f"{wanted}; the bundle has {facts.version}", "one that fits", hint
        )
        raise SpecError([problem])
    return facts


def default_facts() -> BundleFacts:
    """Like `facts_of`, for `default_bundle`. Reads only its manifest: the installation compares every file with that."""
    path = default_bundle()
    return _facts(path, read_manifest(path))


def facts_of(path: Path) -> BundleFacts:
    """What a deploy needs to know about the archive at `path`. Verifies the whole archive.

    Raises:
        SpecError: the archive is damaged.
    """
    return _facts(path, verify_bundle(path))


def _facts(path: Path, manifest: Manifest) -> BundleFacts:
    return BundleFacts(
        archive=str(path),
        sha256=sha256_of(path),
        name=manifest.name,
        version=manifest.version,
        install_script=install_script(manifest),
        content=manifest.content,
        server=manifest.server,
        notify=manifest.systemd,
        tls=manifest.tls,
    )
