"""The error for a look at a host that has missed something. Pure.

In a `HostState`, a server or a file that was not seen looks like one that is absent. So whoever reads a state from a
host asks here before anything is decided by it.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection

from shardwright.errors import ObservationError
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.script_errors import host_error
from shardwright.platforms.hosts.state.host_questions import GATHER_SECONDS, parent
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.model import HostSpec, ServiceManager

SYSTEM = frozenset({"base"})
"""The part of `gather.sh` that shows the user and the service manager. It reads no file system with data."""
SERVERS = SYSTEM | {"instances", "services", "listeners", "processes"}
"""The parts that show which servers are set up, and which run."""
STORAGE = frozenset({"paths", "instances", "mounts", "disks"})
"""The parts that stand still if a file system hangs."""
DEPLOYMENT = SERVERS | STORAGE | {"engine", "user", "trust", "nodes", "sockets"}
"""The parts that changes are planned by. If another one is missing, that is a warning."""


def unseen_error(
    host: HostSpec, blueprint: Blueprint, state: HostState, needed: Collection[str] = DEPLOYMENT
) -> ObservationError | None:
    """``storage-silent``, ``host-too-slow`` or ``look-failed`` if one of the `needed` parts is missing; else None."""
    reasons = {}
    for entry in state.silent:
        part, _, reason = entry.partition(" ")
        # Servers that no service manager runs are known by their processes alone.
        if part == "services" and blueprint.manager is ServiceManager.DIRECT:
            continue
        # Without D-Bus, systemd answers only root. Callers report the missing root access, which is the cause.
        if part == "services" and blueprint.user is not None and state.uid > 0:
            continue
        if part in needed:
            reasons[part] = reason.strip("()")
    if not reasons:
        return None
    unseen = "not seen: " + ", ".join(f"{part} ({reason})" for part, reason in reasons.items())
    stalled = {part for part, reason in reasons.items() if reason == "late"}
    # If even the simplest commands stand still, the file systems with data are not the cause.
    if stalled & STORAGE and not stalled & SYSTEM:
        return _hanging(host, blueprint, unseen)
    if "slow" in reasons.values():
        text = f"it was still working on its checks after {GATHER_SECONDS} s, so its state is unknown ({unseen})"
        hint = "it is probably short of CPU or memory: see top there, and the CPU limit of its VM; then run again"
        return host_error("host-too-slow", host, text, hint=hint)
    if stalled:
        text = f"a command there does not answer, so its state is unknown ({unseen})"
        hint = "check its load with top, and run again; meanwhile, ps axf there shows the command that waits"
        return host_error("host-too-slow", host, text, hint=hint)
    text = f"a command failed there, so its state is unknown ({unseen})"
    hint = (
        "log in there, and check its load with top, that sh and its service manager answer, "
        "and that setpriv or su lets root become the servers' user; then run again"
    )
    return host_error("look-failed", host, text, hint=hint)


def _hanging(host: HostSpec, blueprint: Blueprint, unseen: str) -> ObservationError:
    places = list(dict.fromkeys(parent(instance.data) for instance in blueprint.instances))
    text = f"a file system does not answer ({unseen}), probably the one of {', '.join(places)}"
    hint = (
        f"find out which one hangs: timeout 5 df {shlex.join(places)}; "
        "only if one does, repair its file server, or: umount -l; then run again"
    )
    return host_error("storage-silent", host, text, hint=hint)
