"""Checks where the engine comes from: packages, a bundle, or a program that the user provides.

The product of a bundle is in its manifest. It is read here, before all checks, because settings and ACL rules depend on
it. `platforms.hosts.bundle` verifies the archive later, and reports one that is damaged.
"""

from __future__ import annotations

import tarfile
import zlib
from pathlib import Path, PurePosixPath

from shardwright.engines import engine_of
from shardwright.model.input_limits import BUNDLE_MANIFEST_BYTES
from shardwright.model.stored_json import Stored
from shardwright.spec.checks.draft import Draft
from shardwright.spec.checks.security import local_path
from shardwright.spec.local_files.file_access import is_readable_file
from shardwright.spec.model import Product
from shardwright.spec.schema.document import EngineSection

SOURCES = ("program", "bundle", "suite")
"""Fields that each say where the engine comes from."""


def settle(draft: Draft) -> None:
    """Makes a bundled engine Redis if its bundle holds Redis. Must run before all checks."""
    section = draft.get("engine", EngineSection)
    if section is None or not section.bundle:
        return
    product = _product_in(local_path(draft, section.bundle))
    if section.product == Product.BUNDLED:
        if product == Product.REDIS:
            draft.sections["engine"] = section.model_copy(update={"product": product})
    elif product and product != section.product:
        hint = f"write product: {product}, or name a bundle of {section.product}"
        draft.refuse("bundle-product-differs", ("engine", "bundle"), f"a bundle of {product}", section.product, hint)


def check(draft: Draft) -> None:
    """Adds every problem with the source of the engine to `draft`."""
    section = draft.get("engine", EngineSection)
    if section is None:
        return
    given = [name for name in SOURCES if getattr(section, name)]
    if section.suite and section.product == Product.BUNDLED:
        draft.refuse("suite-bundled", ("engine", "suite"), "a suite, and product bundled", "redis or valkey")
    elif len(given) > 1 and (section.program or section.bundle):
        found, hint = " and ".join(given), f"remove {given[-1]}"
        draft.refuse("engine-sources", ("engine", given[-1]), found, "one source of the engine", hint, key=True)
    if section.program and not draft.on_kubernetes:
        _program(draft, section)


def _program(draft: Draft, section: EngineSection) -> None:
    at, path = ("engine", "program"), PurePosixPath(section.program)
    server = engine_of(section.product).server
    if section.product == Product.BUNDLED:
        hint = "write the product of your program: redis or valkey"
        draft.refuse("engine-sources", at, "a program, and product bundled", "one source of the engine", hint, key=True)
    elif not path.is_absolute():
        draft.refuse("path-not-absolute", at, section.program, "an absolute path on the hosts")
    elif server not in path.name:
        hint = f"name the server itself, such as /usr/local/bin/{server}; shardwright knows servers by this name"
        draft.refuse("engine-program-name", at, section.program, f"a file with {server} in its name", hint)


def _product_in(bundle: Path) -> str:
    """``redis`` or ``valkey``, as the manifest at the start of the archive says; empty if it can't be read."""
    if not is_readable_file(bundle):
        return ""
    try:
        with tarfile.open(bundle, "r|gz") as archive:
            first = archive.next()
            manifest = archive.extractfile(first) if first is not None and first.isfile() else None
            product = Stored.parse(manifest.read(BUNDLE_MANIFEST_BYTES))["product"].text if manifest is not None else ""
    except OSError, EOFError, ValueError, tarfile.TarError, zlib.error:
        return ""
    return product if product in ("redis", "valkey") else ""
