"""Finds out what this machine allows, before anything is installed or built.

The user ID does not tell: root in a container lacks most of what a lab needs.
"""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from collections.abc import Iterable
from pathlib import Path

from tests.kit.lab.cgroups import memory_root
from tests.kit.lab.common import CACHE_VARIABLE, Unavailable, cache_dir, missing_tools, run

CAPABILITIES = {"NET_ADMIN": 12, "SYS_CHROOT": 18, "SYS_PTRACE": 19, "SYS_ADMIN": 21, "MKNOD": 27}
"""With their bits, from linux/capability.h."""
OVERLAY = 'cd "$0" && mkdir low up work top && mount -t overlay overlay -o lowerdir=low,upperdir=up,workdir=work top'


def unmet_need(tools: Iterable[str]) -> str | None:
    """What a lab with these programs needs, and this machine can't give. None if there is nothing."""
    if os.geteuid() != 0:
        return "root (network namespaces, mounts, cgroups)"
    effective = int(re.findall(r"CapEff:\s*(\w+)", Path("/proc/self/status").read_text())[0], 16)
    if missing := [f"CAP_{name}" for name, bit in CAPABILITIES.items() if not effective & (1 << bit)]:
        return f"{', '.join(missing)}, which root lacks here, as in an unprivileged container"
    for file in (memory_root() / "cgroup.procs", Path("/proc/sys/net/ipv4/ip_forward")):
        if not os.access(file, os.W_OK):
            return f"to write to {file.parent}, which is missing or read-only here"
    if missing := missing_tools(("unshare", "nsenter", "setpriv", "mount")):
        return f"{', '.join(missing)} of util-linux"
    if (missing := missing_tools(tools)) and not shutil.which("apt-get"):
        return f"{', '.join(missing)}, and there is no apt-get to install them"
    return _unmet_by_kernel()


def _unmet_by_kernel() -> str | None:
    namespaces = run("unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "true", check=False)
    if namespaces.returncode:
        return f"namespaces: {namespaces.stderr.strip()}"
    try:
        cache_dir().mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix="probe-", dir=cache_dir()) as folder:
            overlay = run("unshare", "--mount", "sh", "-c", OVERLAY, folder, check=False)
    except OSError as error:
        return f"to write to {cache_dir()}: {error.strerror}; set {CACHE_VARIABLE} to another directory"
    if overlay.returncode:
        refusal = overlay.stderr.strip().partition("\n")[0]
        return f"an overlay in {cache_dir()} ({refusal}); set {CACHE_VARIABLE} to a directory on ext4 or XFS"
    return None


def require_loop_device() -> None:
    """Raises `Unavailable` if no disk image can be mounted here."""
    search = run("env", "losetup", "--find", check=False)
    # A container may learn of a free device that its /dev does not have.
    if search.returncode or not Path(search.stdout.strip()).is_block_device():
        raise Unavailable(f"a small disk needs a loop device: {search.stderr.strip() or '/dev has no free one'}")
