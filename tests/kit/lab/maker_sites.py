"""Signed apt repositories with the layouts of Redis's and Valkey's sites. They have Debian's programs."""

from __future__ import annotations

import hashlib
import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.kit.lab.common import run
from tests.kit.lab.stand_in import unpacked


class Signer:
    """A new key. `public` is its armored export."""

    def __init__(self, home: str, name: str) -> None:
        self._gpg = ("gpg", "--homedir", home, "--batch", "--yes")
        run(*self._gpg, "--passphrase", "", "--quick-generate-key", name, "ed25519", "sign", "never")
        rows = run(*self._gpg, "--with-colons", "--list-keys", f"={name}").stdout.splitlines()
        self.fingerprint = next(row.split(":")[9] for row in rows if row.startswith("fpr:"))  # codespell:ignore
        self.public = run(*self._gpg, "--armor", "--export", self.fingerprint).stdout

    def sign(self, release: Path) -> None:
        """Write InRelease beside a Release file."""
        signed = release.with_name("InRelease")
        run(*self._gpg, "--local-user", self.fingerprint, "--output", signed, "--clearsign", release)


@contextmanager
def signers(*names: str) -> Iterator[list[Signer]]:
    """A key for each name."""
    with tempfile.TemporaryDirectory(dir="/tmp") as home:  # short, as the agent's socket lies there
        try:
            yield [Signer(home, name) for name in names]
        finally:
            run("gpgconf", "--homedir", home, "--kill", "all")


class AptRepository:
    """The repository ``deb ROOT SUITE main``; it is flat if `suite` ends in a slash. Add packages, then `publish`."""

    def __init__(self, root: Path, suite: str) -> None:
        self.root, self._suite = root, suite
        self._entries: list[str] = []
        (root / "pool").mkdir(parents=True, exist_ok=True)

    def engine(self, product: str, version: str) -> None:
        """Add the server and the tools. `version` is that of the packages; the programs report its upstream part."""
        for name in (f"{product}-server", f"{product}-tools"):
            with tempfile.TemporaryDirectory() as work:
                files = Path(work, "files")
                unpacked(name, files, version.rpartition(":")[2].partition("-")[0])
                control = (files / "DEBIAN/control").read_text()
                self._build(files, control.replace(re.findall(r"^Version: (.*)", control, re.MULTILINE)[0], version))

    def package(self, name: str, version: str, depends: str = "libc6") -> None:
        """Add a package without files."""
        with tempfile.TemporaryDirectory() as work:
            files = Path(work, "files")
            (files / "DEBIAN").mkdir(0o755, parents=True)
            fields = f"Package: {name}\nVersion: {version}\nArchitecture: {architecture()}\nDepends: {depends}\n"
            self._build(files, f"{fields}Maintainer: x\nDescription: x\n")

    def publish(self, signer: Signer) -> None:
        """Write the index and sign it."""
        flat = self._suite.endswith("/")
        home = self.root / (self._suite if flat else f"dists/{self._suite}")
        path = "Packages" if flat else f"main/binary-{architecture()}/Packages"
        index = "\n".join(self._entries).encode()
        (home / path).parent.mkdir(parents=True, exist_ok=True)
        (home / path).write_bytes(index)
        names = "Archive: stable\nComponent: main\n" if flat else f"Codename: {self._suite}\nComponents: main\n"
        sums = f"SHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} {path}\n"
        (home / "Release").write_text(f"{names}Date: Sat, 01 Jan 2000 00:00:00 UTC\n{sums}")
        signer.sign(home / "Release")

    def _build(self, files: Path, control: str) -> None:
        (files / "DEBIAN/control").write_text(control)
        deb = self.root / "pool" / f"{len(self._entries)}.deb"
        run("dpkg-deb", "--root-owner-group", "-Znone", "--build", files, deb)
        content = deb.read_bytes()
        sums = f"Size: {len(content)}\nSHA256: {hashlib.sha256(content).hexdigest()}\n"
        self._entries.append(f"{control}Filename: pool/{deb.name}\n{sums}")


def architecture() -> str:
    """Debian's name for this machine's architecture."""
    return run("dpkg", "--print-architecture").stdout.strip()
