"""A small signed Debian archive in a directory, with packages that are made of programs of this machine."""

from __future__ import annotations

import hashlib
import platform
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.kit.backups.commands import program

ARCHES = {"x86_64": ("amd64", 62), "aarch64": ("arm64", 183)}
"""Debian's name and the number in ELF files."""
OWN = platform.machine()
OTHER = next(arch for arch in ARCHES if arch != OWN)
TOOLS = ("cli", "benchmark", "check-rdb", "check-aof")


def libraries_of(file: Path) -> dict[str, Path]:
    """The loader and the libraries that a program of this machine needs, by name."""
    said = subprocess.run(["ldd", file], capture_output=True, text=True, timeout=60, check=False).stdout
    return {Path(path).name: Path(path) for path in re.findall(r"(/\S+) \(0x", said)}


class Archive:
    """The archive. `options` make `shardwright bundle build` use it."""

    def __init__(self, root: Path, gnupg: str) -> None:
        self.root, self.keyring, self._gpg = root, root / "keyring.gpg", ("gpg", "--homedir", gnupg, "--batch")
        self.options = f"--mirror file:{root} --keyring {self.keyring}"
        program(*self._gpg, "--passphrase", "", "--quick-generate-key", "archive", "ed25519", "sign", "never")
        self.keyring.write_bytes(program(*self._gpg, "--export"))

    def package(
        self, name: str, version: str, files: Mapping[str, Path | str], arch: str = OWN, depends: str = ""
    ) -> str:
        """Add a package to the pool, and return its entry for a list. A text among `files` is the target of a link.

        Programs for another architecture only claim to be: they can be packed, but not run.
        """
        fields = (
            f"Package: {name}\nVersion: {version}\nArchitecture: {ARCHES[arch][0]}\nMaintainer: x\nDescription: x\n"
        )
        fields += f"Depends: {depends}\n" if depends else ""
        deb = self.root / f"{name}_{version}_{arch}.deb"
        with tempfile.TemporaryDirectory() as directory:
            texts = {"DEBIAN/control": fields, f"usr/share/doc/{name}/copyright": "for tests"}
            for path, source in {**files, **texts}.items():
                target = Path(directory, path)
                target.parent.mkdir(0o755, parents=True, exist_ok=True)
                if path in texts:
                    target.write_text(texts[path])
                elif isinstance(source, str):
                    target.symlink_to(source)
                else:
                    data = source.read_bytes()
                    target.write_bytes(data[:18] + bytes([ARCHES[arch][1]]) + data[19:])
            program("dpkg-deb", "--root-owner-group", "-Znone", "--build", directory, deb)
        digest = hashlib.sha256(deb.read_bytes()).hexdigest()
        return f"{fields}Filename: {deb.name}\nSize: {deb.stat().st_size}\nSHA256: {digest}\n"

    def valkey(
        self, version: str, server: Path, libraries: Mapping[str, Path], arch: str = OWN, depends: str = ""
    ) -> list[str]:
        """Add the two packages of Valkey, with any program as the server."""
        tools: dict[str, Path | str] = {f"usr/bin/valkey-{tool}": "valkey-server" for tool in TOOLS}
        tools |= {f"usr/lib/{name}": path for name, path in libraries.items()}
        return [
            self.package("valkey-server", version, {"usr/bin/valkey-server": server}, arch),
            self.package("valkey-tools", version, tools, arch, depends),
        ]

    def publish(self, suite: str, entries: Sequence[str], until: int = 2999) -> None:
        """Write and sign the lists of a suite and of its updates. They are valid until the start of a year."""
        listed = "\n".join(entries).encode()
        paths = [f"main/binary-{name}/Packages" for name, _ in ARCHES.values()]
        sums = "".join(f" {hashlib.sha256(listed).hexdigest()} {len(listed)} {path}\n" for path in paths)
        for name in (suite, f"{suite}-updates"):
            home = self.root / "dists" / name
            for path in paths:
                (home / path).parent.mkdir(parents=True)
                (home / path).write_bytes(listed)
            (home / "Release").write_text(
                f"Suite: {name}\nCodename: {name}\nVersion: 13.2\nDate: Sat, 01 Jan 2000 00:00:00 UTC\n"
                f"Valid-Until: Mon, 01 Jan {until} 00:00:00 UTC\nComponents: main\nSHA256:\n{sums}"
            )
            program(*self._gpg, "--output", home / "InRelease", "--clearsign", home / "Release")

    def publish_flat(self, entries: Sequence[str]) -> None:
        """Write and sign a list as Valkey's makers do: in a directory named after the architecture."""
        listed, home = "\n".join(entries).encode(), self.root / ARCHES[OWN][0]
        home.mkdir()
        (home / "Packages").write_bytes(listed)
        sums = f" {hashlib.sha256(listed).hexdigest()} {len(listed)} Packages"
        (home / "Release").write_text(f"Archive: stable\nDate: Sat, 01 Jan 2000 00:00:00 +0000\nSHA256:\n{sums}\n")
        program(*self._gpg, "--output", home / "InRelease", "--clearsign", home / "Release")

    @property
    def fingerprint(self) -> str:
        """Of the archive's key, as gpg prints it."""
        return re.findall(r"fpr:+(\w+)", program(*self._gpg, "--with-colons", "--list-keys").decode())[0]

    def mirror_without_packages(self, directory: Path) -> Path:
        """A mirror that has only the lists yet."""
        return Path(shutil.copytree(self.root / "dists", directory / "dists")).parent


@contextmanager
def archive_in(root: Path) -> Iterator[Archive]:
    """An empty archive with a new key. It needs gpg."""
    with tempfile.TemporaryDirectory() as gnupg:  # the path of the agent's socket must be short
        try:
            yield Archive(root, gnupg)
        finally:
            program("gpgconf", "--homedir", gnupg, "--kill", "gpg-agent")
