"""Lab hosts that stand in for Ubuntu and for the Red Hat family, whose own root file systems the lab does not have.

They are Debian 12 with one more layer (the suite ``stand-in``). It has dnf and rpm, and Debian's packages of Redis and
Valkey as files, from which tests build the packages of the other systems. `pose` then gives a host the other system's
os-release, and leaves it one package manager without any repository.
"""

from __future__ import annotations

from pathlib import Path

from tests.kit.lab.added_layers import DEBS, STAND_IN
from tests.kit.lab.common import LabError, run
from tests.kit.lab.lab import LabHost
from tests.kit.lab.root import ensure_layers

_EL = "rhel centos fedora"
SYSTEMS = {
    "ubuntu-22.04": ("ubuntu", "debian", "22.04", "Ubuntu 22.04 LTS", "VERSION_CODENAME=jammy"),
    "ubuntu-24.04": ("ubuntu", "debian", "24.04", "Ubuntu 24.04 LTS", "VERSION_CODENAME=noble"),
    "ubuntu-26.04": ("ubuntu", "debian", "26.04", "Ubuntu 26.04 LTS", "VERSION_CODENAME=resolute"),
    "rhel-9": ("rhel", "fedora", "9.6", "Red Hat Enterprise Linux 9.6 (Plow)", 'PLATFORM_ID="platform:el9"'),
    "rocky-9": ("rocky", _EL, "9.5", "Rocky Linux 9.5 (Blue Onyx)", 'PLATFORM_ID="platform:el9"'),
    "alma-9": ("almalinux", _EL, "9.6", "AlmaLinux 9.6 (Sage Margay)", 'PLATFORM_ID="platform:el9"'),
    "rhel-10": (
        "rhel",
        "centos fedora",
        "10.0",
        "Red Hat Enterprise Linux 10.0 (Coughlan)",
        'PLATFORM_ID="platform:el10"',
    ),
    "rocky-10": ("rocky", _EL, "10.0", "Rocky Linux 10.0 (Red Quartz)", 'PLATFORM_ID="platform:el10"'),
    "alma-10": ("almalinux", _EL, "10.0", "AlmaLinux 10.0 (Purple Lion)", 'PLATFORM_ID="platform:el10"'),
    "amazon-2023": ("amzn", "fedora", "2023", "Amazon Linux 2023", 'PLATFORM_ID="platform:al2023"'),
}
"""ID, ID_LIKE, VERSION_ID, PRETTY_NAME and one more line of each system's os-release."""

_WITHOUT_SOURCES = "rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/*"
_WITHOUT_APT = "rm -f /usr/bin/apt /usr/bin/apt-* /usr/bin/dpkg /usr/bin/dpkg-*"
_WITHOUT_LOCAL = "rm /usr/lib/python3/dist-packages/dnf-plugins/local.py"  # Debian's adds a repository without a key
_WITHOUT_DNF = "rm -f /usr/bin/dnf /usr/bin/dnf-* /usr/bin/rpm"


def pose(host: LabHost, system: str) -> None:
    """Make a fresh host of the suite ``stand-in`` look like one of `SYSTEMS`."""
    name, like, version, title, more = SYSTEMS[system]
    release = f'ID="{name}"\nID_LIKE="{like}"\nVERSION_ID="{version}"\nNAME="{title}"\nPRETTY_NAME="{title}"\n{more}\n'
    steps = ["cat >/usr/lib/os-release", _WITHOUT_SOURCES]
    if like == "debian":
        steps += [_WITHOUT_DNF]
    else:
        major = version.partition(".")[0]
        steps += [_WITHOUT_LOCAL, _WITHOUT_APT, "rm /etc/debian_version", f"echo {major} >/etc/dnf/vars/releasever"]
    host.exec(" && ".join(steps), stdin=release)


def unpacked(package: str, directory: Path, version: str = "") -> str:
    """Unpack one of Debian's packages of Redis 7.0 and Valkey 8.0, with its control files. Returns its version.

    With `version`, its programs report that one. So a test has several versions of a server that really runs.
    """
    (deb,) = Path(ensure_layers(STAND_IN).paths()[0] + DEBS).glob(f"{package}_*.deb")
    run("dpkg-deb", "--raw-extract", deb, directory)
    real = run("dpkg-deb", "--field", deb, "Version").stdout.partition("-")[0].partition("+")[0].rpartition(":")[2]
    if len(version) > len(real):
        raise LabError(f"the programs of {package} {real} have no room for the version {version}")
    for program in (directory / "usr/bin").iterdir() if version else ():
        if not program.is_symlink():
            number = version.encode().ljust(len(real), b"\0")
            program.write_bytes(program.read_bytes().replace(real.encode() + b"\0", number + b"\0"))
    return version or real
