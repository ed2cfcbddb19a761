"""Valkey from its makers' signed repository, with Debian's libraries.

Each source has an apt of its own. So Valkey's key vouches only for Valkey's packages, and Debian's only for the rest.
"""

from __future__ import annotations

import base64
import ssl
import urllib.request
from dataclasses import dataclass
from http.client import HTTPException
from pathlib import Path
from urllib.parse import urlsplit

from shardwright.engines.repositories import MAKERS
from shardwright.engines.version import VersionRange
from shardwright.errors import ApplyError
from shardwright.model.input_limits import KEY_BYTES
from shardwright.model.signing_keys import SigningKeys
from shardwright.platforms.hosts.bundle.apt import Apt, Mirrors
from shardwright.platforms.hosts.bundle.manifest import VALKEY_REPOSITORY, Signature

_PACKAGES = ("valkey-server", "valkey-tools")
_SECONDS = 30
_HINT = "check that this machine reaches the repository, and that it has this series; for a mirror: --repository URL"


@dataclass(frozen=True, slots=True)
class ValkeyPackages:
    """`build.Packages` from both sources."""

    valkey: Apt
    debian: Apt

    def versions(self, package: str) -> tuple[str, ...]:
        """See `Apt.versions`."""
        return self.valkey.versions(package)

    def download(self, *packages: str) -> list[Path]:
        """See `Packages.download`."""
        files = []
        for package in packages:
            source = self.valkey if package.partition("=")[0] in _PACKAGES else self.debian
            files += source.download(package)
        return files

    def origin(self, package: str, version: str) -> tuple[str, str]:
        """See `Packages.origin`."""
        if package in _PACKAGES:
            return VALKEY_REPOSITORY, self.valkey.fields(package, version).get("SHA256", "")
        return self.debian.origin(package, version)

    def signatures(self) -> tuple[Signature, ...]:
        """See `Packages.signatures`."""
        return *self.valkey.signatures(), *self.debian.signatures()


def open_repository(repository: str, wanted: VersionRange, debian: Apt) -> ValkeyPackages:
    """Download and verify the lists of both sources.

    Args:
        repository: ``valkey``, or the URL of a mirror of the makers' site.
        wanted: versions of one series.
        debian: the suite with the libraries. Valkey's packages are those built for it.

    Raises:
        ApplyError: ``bundle-...``.
    """
    maker = MAKERS["valkey"]
    site = maker.site if repository == "valkey" else repository.rstrip("/")
    url = urlsplit(site)
    if url.scheme not in ("https", "http", "file") or "@" in url.netloc or len(site.split()) != 1:
        text = "--repository is neither valkey nor a URL without a login"
        raise ApplyError("bundle-no-mirror", text, hint="--repository valkey")
    major, minor = wanted.low.series
    if wanted.touches((major, minor + 1)):
        text = f"the version is {wanted}, but Valkey has one repository for each series"
        raise ApplyError("bundle-no-version", text, hint="name one series, such as --version 9.1")

    root = debian.root.with_name("valkey")
    root.mkdir()
    keyring = root / "keyring.gpg"
    keyring.write_bytes(_pinned_key(f"{site}/{maker.apt.key}", maker.apt.fingerprints))
    debian.update()
    release = debian.release_number()
    if not release:
        text = f"Valkey builds only for releases of Debian, and {debian.suite} is none"
        raise ApplyError("bundle-no-suite", text, hint="leave out --suite")

    place = f"{site}/{maker.apt.path.format(series=f'{major}.{minor}', system=f'debian{release}')}"
    valkey = Apt(root, Mirrors(place), maker.apt.suite, debian.arch, keyring)
    try:
        valkey.update()
    except ApplyError as error:
        raise ApplyError(error.code, f"{place}: {error.message}", hint=_HINT) from None
    return ValkeyPackages(valkey, debian)


def _pinned_key(url: str, fingerprints: tuple[str, ...]) -> bytes:
    tls = ssl.create_default_context()
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # like apt: the CAs of many proxies and mirrors lack some extensions
    try:
        with urllib.request.urlopen(url, timeout=_SECONDS, context=tls) as answer:  # noqa: S310 - the scheme was checked
            keys = SigningKeys.parse(answer.read(KEY_BYTES + 1))
    except (OSError, HTTPException, ValueError) as error:
        raise ApplyError("bundle-download", f"could not get {url}: {error}", hint=_HINT) from None
    if others := keys.other_than(fingerprints):
        text = f"{url} has the key {', '.join(others)}, wanted only {', '.join(fingerprints)}"
        hint = "use another --repository; if Valkey has announced a new key, install a newer shardwright"
        raise ApplyError("bundle-unsigned", text, hint=hint)
    return base64.b64decode(keys.packets)
