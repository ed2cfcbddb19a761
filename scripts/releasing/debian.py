"""The lowest layer of the image: Debian's packages, unpacked. None of their scripts runs, so any machine can build it."""

from __future__ import annotations

import posixpath
import re
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from debian.debfile import DebFile

from shardwright.errors import ApplyError
from shardwright.platforms.hosts.bundle.apt import Apt, Mirrors, own_mirrors
from shardwright.platforms.hosts.bundle.archive import sha256_of
from shardwright.platforms.hosts.bundle.manifest import SourcePackage
from shardwright.platforms.kubernetes.oci_archive import Entry

SUITE = "forky"
PYTHON = "3.15"
"""The suite has this version as a package of its own. Its package python3 would bring an older one."""
PACKAGES = {
    SUITE: (
        *("base-files", "busybox", "ca-certificates", f"python{PYTHON}"),
        "libstdc++6",  # wheels may rely on it
        *("age", "openssh-client", "restic"),  # they encrypt, sign and ship backups
    ),
    "trixie": ("rclone",),  # it ships backups too, but forky lacks it
}
"""By suite. A package of a later suite uses the libraries that an earlier one has brought."""
_NEEDED_TO_RUN = ("lib", "zlib", "gcc-", "python3", "openssh-", "openssl-provider", "media-types", "netbase", "tzdata")
"""Beginnings of the names of dependencies that go in. The others only serve the packages' scripts."""
_LEFT_OUT = re.compile(r"usr/share/(man|info|locale|lintian)/|usr/share/doc/[^/]+/(?!copyright$)")


@dataclass(frozen=True, slots=True)
class System:
    """The files of a system, and the packages that they come from."""

    entries: list[Entry]
    packages: list[SourcePackage]


def unpack_system(arch: str, directory: Path, allow_expired: bool) -> System:
    """Download `PACKAGES` and what they need to run. apt checks each against Debian's signed lists."""
    system, known = System([], []), set[str]()
    for suite, wanted in PACKAGES.items():
        (directory / suite).mkdir(parents=True)
        apt = Apt(directory / suite, _mirrors(), suite, arch, allow_expired=allow_expired)
        apt.update()
        needed = set(wanted)
        while missing := needed - known:
            known |= missing
            for file in apt.download(*sorted(missing)):
                needed |= _add(file, suite, system)
    return system


def _mirrors() -> Mirrors:
    try:
        return own_mirrors()
    except ApplyError:  # on Ubuntu
        return Mirrors("https://deb.debian.org/debian", "https://deb.debian.org/debian-security")


def _add(file: Path, suite: str, system: System) -> set[str]:
    """Add a package to the system. Returns the packages that it needs to run."""
    with DebFile(str(file)) as package:
        fields = package.debcontrol()
        system.entries.extend(_entries(package.data.tgz()))
    system.packages.append(SourcePackage(fields["Package"], fields["Version"], sha256_of(file), suite))
    # Scanners find the packages of an image without dpkg in this directory.
    status = f"{fields.dump()}Status: install ok installed\n"
    system.entries.append(Entry(f"var/lib/dpkg/status.d/{fields['Package']}", 0o644, status.encode()))
    relations = f"{fields.get('Pre-Depends', '')},{fields.get('Depends', '')}".split(",")
    names = (re.split(r"[\s(:|]", relation.strip())[0] for relation in relations)
    return {name for name in names if name.startswith(_NEEDED_TO_RUN)}


def _entries(archive: tarfile.TarFile) -> Iterator[Entry]:
    for member in archive:
        path = posixpath.normpath(member.name)
        if path == "." or _LEFT_OUT.match(path):
            continue
        if member.issym():
            yield Entry(path, 0o777, link=member.linkname)
        elif member.isdir():
            yield Entry(path, member.mode)
        elif content := archive.extractfile(member):
            yield Entry(path, member.mode & 0o755, content.read())  # without setuid
