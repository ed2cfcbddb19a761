"""The manifest of a bundle, as data and as JSON. It doesn't read archives.

The manifest has the sha256 of every file, so the sha256 of the manifest identifies the whole content.
"""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import asdict, dataclass
from typing import Any

from shardwright.errors import Problem, SpecError

FORMAT = 1
MANIFEST = "manifest.json"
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
        return json.dumps(asdict(self), indent=1, sort_keys=True) + "\n"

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
    def from_json(cls, text: str, *, source: str) -> Manifest:
        """Read the output of `to_json`.

        Raises:
            SpecError: ``bundle-manifest``: the text is not JSON, has another format, or a field is missing or has the
                wrong type.
        """
        try:
            raw = json.loads(text)
            if raw["format"] != FORMAT:
                raise ValueError(f"format {raw['format']}, wanted {FORMAT}")
            made = cls(**_typed(raw))
            made._check_words()
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
            found, hint = f"a manifest that can't be read: {error}", "build it again: shardwright bundle build"
            problem = Problem("bundle-manifest", "engine.bundle", found, "a bundle", hint)
            raise SpecError([problem], file=source) from None
        return made


def _typed(raw: dict[str, Any]) -> dict[str, Any]:
    plain = {"tls": bool, "systemd": bool, "checked": bool, "format": int}
    lists: dict[str, Any] = {
        "files": lambda r: BundledFile(**_strings(r, size=int)),
        "interpreters": lambda r: Interpreter(**_strings(r, offset=int, size=int)),
        "packages": lambda r: SourcePackage(**_strings(r)),
        "signatures": lambda r: Signature(
            **_strings({**r, "fingerprints": tuple(map(str, r["fingerprints"]))}, expired=bool, fingerprints=tuple)
        ),
        "links": lambda r: (str(r[0]), str(r[1])),
        "licences": str,
    }
    typed = {k: tuple(map(lists[k], v)) for k, v in raw.items() if k in lists}
    return typed | _strings({k: v for k, v in raw.items() if k not in lists}, **plain)


def _strings(row: dict[str, Any], **others: type) -> dict[str, Any]:
    for name, value in row.items():
        wanted = others.get(name, str)
        if type(value) is not wanted:
            raise TypeError(f"{name} is {type(value).__name__}, wanted {wanted.__name__}")
    return row
