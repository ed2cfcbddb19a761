"""Warns of logs that logrotate can't reach, because of its service's sandbox or SELinux. Pure.

That service and the policy belong to the host, so a deploy loosens neither.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath

from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.state.host_questions import rotated_directories
from shardwright.platforms.hosts.state.model import HostState

_AS_PACKAGED = {"ProtectSystem": "full", "PrivateTmp": "yes"}
_HOMES = ("/home", "/root", "/run/user")
_CLOSED = {
    ("ProtectSystem", "yes"): ("/usr", "/boot"),
    ("ProtectSystem", "full"): ("/usr", "/boot", "/etc"),
    ("ProtectSystem", "strict"): ("/",),
    ("ProtectHome", "read-only"): _HOMES,
}
_HIDDEN = {
    ("PrivateTmp", "yes"): ("/tmp", "/var/tmp"),  # noqa: S108 - systemd replaces these
    ("ProtectHome", "yes"): _HOMES,
    ("ProtectHome", "tmpfs"): _HOMES,
}
_DROP_INS = "/etc/systemd/system/logrotate.service.d"


def unrotated_logs(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, str]]:
    """(code, text) for each obstacle in each directory."""
    service = dict(state.logrotate)
    if service and service.get("LoadState") != "loaded":
        # A deploy may be about to install it. A logrotate without a service has no sandbox.
        service = _AS_PACKAGED if "logrotate" in state.missing_programs else {}
    for directory, real, closed_type in state.log_directories:
        if directory not in rotated_directories(blueprint):
            continue
        start = f"logs in {directory} grow until the disk is full, because"
        way = "log below /var/log, or run as root there:"
        for setting, line in _obstacles(PurePosixPath(real), service):
            command = f"mkdir -p {_DROP_INS} && printf '[Service]\\n%s\\n' {shlex.quote(line)} >>{_DROP_INS}/logs.conf"
            yield (
                "log-not-rotated",
                f"{start} logrotate.service has {setting}; {way}  {command} && systemctl daemon-reload",
            )
        if closed_type:
            pattern = shlex.quote(f"{real}(/.*)?")
            command = f"semanage fcontext -a -t var_log_t {pattern} && restorecon -R {shlex.quote(real)}"
            yield "log-not-rotated", f"{start} SELinux keeps logrotate from {closed_type}; {way}  {command}"


def _obstacles(directory: PurePosixPath, service: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Each setting of the service that is in the way, with the line that overcomes it."""

    def is_listed(name: str) -> bool:
        return any(
            directory.is_relative_to(entry.lstrip("-+").split(":")[0]) for entry in service.get(name, "").split()
        )

    if is_listed("BindPaths"):
        return
    for name, value in service.items():
        if any(map(directory.is_relative_to, _HIDDEN.get((name, value), ()))):
            yield f"{name}={value}", f"{name}=no"
        elif any(map(directory.is_relative_to, _CLOSED.get((name, value), ()))) and not is_listed("ReadWritePaths"):
            yield f"{name}={value}", f"ReadWritePaths=-{directory}"
