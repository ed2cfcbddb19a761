"""The manifest of a bundle, as data and as JSON. It doesn't read archives.

The manifest has the sha256 of every file, so the sha256 of the manifest identifies the whole content. The reader
ignores fields that it does not know.
"""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import dataclass
from typing import Any

from shardwright.errors import Problem, SpecError
from shardwright.model.stored_json import Stored

FORMAT = 1
MANIFEST = "manifest.json"
VALKEY_REPOSITORY = "Valkey's repository"
"""The origin of a package from Valkey's makers."""
SHELL = "bin/busybox"
"""Only bundles for container images have it."""
_PATH = r"[A-Za-z0-9][A-Za-z0-9_.+-]*(?:/[A-Za-z0-9][A-Za-z0-9_.+-]*)*"


@dataclass(frozen=True, slots=True)
class BundledFile:
    """One file: its path in the bundle, size in bytes, octal mode and sha256."""

    path: str
    size: int
    mode: str
    sha256: str


@dataclass(frozen=True, slots=True)
class Interpreter:
    """The position of the loader's path in an executable. The installation overwrites it with the path on the host."""

    path: str
    offset: int
    size: int


@dataclass(frozen=True, slots=True)
class SourcePackage:
    """A package that the bundle was made from. `origin` is the suite of an archive, or ``wheel``."""

    name: str
    version: str
    sha256: str
    origin: str


@dataclass(frozen=True, slots=True)
class Signature:
    """A signed Release file that lists the packages: its signers, its dates and its hash."""

    suite: str
    codename: str
    date: str
    valid_until: str
    release_sha256: str
    keyring_sha256: str
    fingerprints: tuple[str, ...]
    expired: bool = False


@dataclass(frozen=True, slots=True)
class Manifest:
    """The manifest of one bundle.

    Attributes:
        name: name of the bundle; part of the name of its directory on hosts.
        product: ``redis`` or ``valkey``, as the server reports it.
        version: of the server, as the server reports it.
        arch: ``x86_64`` or ``aarch64``.
        min_glibc: the glibc version that the host needs, such as ``2.28``; ``any`` if the bundle has its own libc and
            loader.
        server: path of the server's binary.
        loader: path of the bundle's own loader; empty if it uses the host's.
        tls, systemd, allocator: what the server was built with.
        checked: whether the server was run during the build, and reported this product and version.
        links: additional names of files: path -> name in the same directory.
    """

    name: str
    product: str
    version: str
    arch: str
    min_glibc: str
    server: str
    loader: str
    tls: bool
    systemd: bool
    allocator: str
    checked: bool
    files: tuple[BundledFile, ...]
    links: tuple[tuple[str, str], ...]
    interpreters: tuple[Interpreter, ...]
    packages: tuple[SourcePackage, ...]
    signatures: tuple[Signature, ...]
    licences: tuple[str, ...]
    format: int = FORMAT

    def to_json(self) -> str:
        """JSON with sorted keys and a newline at the end."""
        fields = {
            "format": self.format,
            "name": self.name,
            "product": self.product,
            "version": self.version,
            "arch": self.arch,
            "min_glibc": self.min_glibc,
            "server": self.server,
            "loader": self.loader,
            "tls": self.tls,
            "systemd": self.systemd,
            "allocator": self.allocator,
            "checked": self.checked,
            "files": [{"path": f.path, "size": f.size, "mode": f.mode, "sha256": f.sha256} for f in self.files],
            "links": self.links,
            "interpreters": [{"path": i.path, "offset": i.offset, "size": i.size} for i in self.interpreters],
            "packages": [
                {"name": p.name, "version": p.version, "sha256": p.sha256, "origin": p.origin} for p in self.packages
            ],
            "signatures": [_signature_fields(signature) for signature in self.signatures],
            "licences": self.licences,
        }
        return json.dumps(fields, indent=1, sort_keys=True) + "\n"

    @property
    def content(self) -> str:
        """Sha256 of the manifest, hex. It identifies the content, however the archive is compressed."""
        return hashlib.sha256(self.to_json().encode()).hexdigest()

    @property
    def directory(self) -> str:
        """Name of the directory on hosts: name, version, and the start of the content's hash."""
        return f"{self.name}-{self.version}-{self.content[:8]}"

    def _check_words(self) -> None:
        """Reject values with special characters, because they become directory names and lines of a shell script."""
        words = [("name", self.name, r"[a-z][a-z0-9-]{0,40}"), ("version", self.version, r"[0-9][0-9a-z.~-]{0,30}")]
        words += [("arch", self.arch, r"[a-z0-9_]{1,20}"), ("min_glibc", self.min_glibc, r"any|\d+\.\d+")]
        words += [("product", self.product, r"redis|valkey"), ("loader", self.loader, rf"({_PATH})?")]
        words += [("server", self.server, _PATH), *(("interpreter", i.path, _PATH) for i in self.interpreters)]
        for file in self.files:
            words += [
                ("path", file.path, _PATH),
                ("mode", file.mode, "0644|0755"),
                ("sha256", file.sha256, r"[0-9a-f]{64}"),
            ]
        for name, value, form in words:
            if not re.fullmatch(form, value, re.ASCII):
                raise ValueError(f"{name} {value[:60]!a}")

    @classmethod
    def from_json(cls, text: str | bytes, *, source: str) -> Manifest:
        """Read the output of `to_json`.

        Raises:
            SpecError: ``bundle-manifest``: the text is not JSON, has another format, or a field is missing or has the
                wrong type.
        """
        try:
            made = _manifest(Stored.parse(text, FORMAT))
            made._check_words()
        except ValueError as error:
            found, hint = f"a manifest that can't be read: {error}", "build it again: shardwright bundle build"
            problem = Problem("bundle-manifest", "engine.bundle", found, "a bundle", hint)
            raise SpecError([problem], file=source) from None
        return made


def _signature_fields(signature: Signature) -> dict[str, Any]:
    return {
        "suite": signature.suite,
        "codename": signature.codename,
        "date": signature.date,
        "valid_until": signature.valid_until,
        "release_sha256": signature.release_sha256,
        "keyring_sha256": signature.keyring_sha256,
        "fingerprints": signature.fingerprints,
        "expired": signature.expired,
    }


def _manifest(row: Stored) -> Manifest:
    return Manifest(
        name=row["name"].text,
        product=row["product"].text,
        version=row["version"].text,
        arch=row["arch"].text,
        min_glibc=row["min_glibc"].text,
        server=row["server"].text,
        loader=row["loader"].text,
        tls=row["tls"].flag,
        systemd=row["systemd"].flag,
        allocator=row["allocator"].text,
        checked=row["checked"].flag,
        files=tuple(map(_file, row["files"])),
        links=tuple((path.text, name.text) for path, name in row["links"]),
        interpreters=tuple(map(_interpreter, row["interpreters"])),
        packages=tuple(map(_package, row["packages"])),
        signatures=tuple(map(_signature, row["signatures"])),
        licences=row["licences"].texts,
        format=row["format"].count,
    )


def _file(row: Stored) -> BundledFile:
    return BundledFile(
        path=row["path"].text,
        size=row["size"].count,
        mode=row["mode"].text,
        sha256=row["sha256"].text,
    )


def _interpreter(row: Stored) -> Interpreter:
    return Interpreter(path=row["path"].text, offset=row["offset"].count, size=row["size"].count)


def _package(row: Stored) -> SourcePackage:
    return SourcePackage(
        name=row["name"].text,
        version=row["version"].text,
        sha256=row["sha256"].text,
        origin=row["origin"].text,
    )


def _signature(row: Stored) -> Signature:
    return Signature(
        suite=row["suite"].text,
        codename=row["codename"].text,
        date=row["date"].text,
        valid_until=row["valid_until"].text,
        release_sha256=row["release_sha256"].text,
        keyring_sha256=row["keyring_sha256"].text,
        fingerprints=row["fingerprints"].texts,
        expired=row.get("expired", False).flag,
    )
