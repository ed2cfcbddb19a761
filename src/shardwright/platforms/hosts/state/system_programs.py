"""The programs that our scripts call, and that a minimal system may lack. Pure.

A deploy installs them only if the engine comes from packages, too: otherwise the host may have no repository.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.errors import PlanError
from shardwright.platforms.hosts.blueprint.model import Blueprint, BundleSource, PackageSource
from shardwright.platforms.hosts.state.model import HostState

PACKAGES = {
    "awk": "gawk",
    "grep": "grep",
    "sed": "sed",
    "find": "findutils",
    "xargs": "findutils",
    "flock": "util-linux",
    "setsid": "util-linux",
    "su": "util-linux",
    "mount": "util-linux",
    "umount": "util-linux",
    "mountpoint": "util-linux",
    "useradd": "shadow-utils",
    "groupadd": "shadow-utils",
    "tar": "tar",
    "gzip": "gzip",
    "logrotate": "logrotate",
}
ASKED = (*PACKAGES, "adduser")
"""Each inspection asks for these programs."""
_ON_DEBIAN = {"mount": "mount", "umount": "mount", "useradd": "passwd", "groupadd": "passwd"}
_FOR_INSPECTION = ("awk", "grep", "sed")
"""Without them, what we know of the host is wrong, so nothing is installed."""
_FOR_BUNDLE = ("tar", "gzip", "xargs")


def _missing(blueprint: Blueprint, state: HostState) -> list[str]:
    """Those that the host lacks, and that this blueprint needs."""
    needed, source = [*_FOR_INSPECTION, "find", "flock", "setsid"], blueprint.engine.source
    if isinstance(source, BundleSource):
        is_installed = state.engine and state.bundle_current in (source.target, source.target.rpartition("/")[2])
        needed += () if is_installed else _FOR_BUNDLE
    if blueprint.mounts:
        needed += ["mount", "umount", "mountpoint"]
    if blueprint.user is not None:
        needed.append("su")
        if not state.user and "adduser" in state.missing_programs:  # busybox has that one instead
            needed += ["useradd", "groupadd"]
        if any(named.setting == "logfile" for named in blueprint.named_paths):
            needed.append("logrotate")
    return [program for program in needed if program in state.missing_programs]


def _packages(programs: list[str], state: HostState) -> list[str]:
    names = PACKAGES | (_ON_DEBIAN if state.family == "debian" else {})
    return sorted({names[program] for program in programs})


def _is_installable(program: str, blueprint: Blueprint) -> bool:
    return isinstance(blueprint.engine.source, PackageSource) and program not in _FOR_INSPECTION


def _stops_deploy(program: str, state: HostState) -> bool:
    if program in (*_FOR_INSPECTION, *_FOR_BUNDLE):
        return True
    # Servers that were deployed without it must stay manageable.
    return program not in ("logrotate", "flock") and not state.adopted


def _advice(programs: list[str], state: HostState) -> str:
    commands = {"debian": "apt-get install", "redhat": "dnf install", "alpine": "apk add"}
    return f"as root there: {commands.get(state.family, 'install')} {' '.join(_packages(programs, state))}"


def system_packages(blueprint: Blueprint, state: HostState) -> list[str]:
    """The packages that a deploy installs for them."""
    return _packages([program for program in _missing(blueprint, state) if _is_installable(program, blueprint)], state)


def system_program_refusals(who: str, blueprint: Blueprint, state: HostState) -> Iterator[PlanError]:
    """One error for all programs without which the deploy would fail halfway."""
    programs = [p for p in _missing(blueprint, state) if not _is_installable(p, blueprint) and _stops_deploy(p, state)]
    if programs:
        text = f"{who}: it lacks {', '.join(programs)}, which a deploy needs"
        yield PlanError("program-missing", text, hint=_advice(programs, state))


def system_program_warnings(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, str]]:
    """(code, text) for each of the others that stays missing."""
    for program in _missing(blueprint, state):
        if not _is_installable(program, blueprint) and not _stops_deploy(program, state):
            risk = "logfile grows until the disk is full" if program == "logrotate" else "some steps can fail"
            yield "program-missing", f"it lacks {program}, so {risk}; {_advice([program], state)}"
