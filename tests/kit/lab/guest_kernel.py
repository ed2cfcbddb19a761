"""Finds a User-Mode Linux that runs on this processor: that of this machine's distribution, or else a newer one."""

from __future__ import annotations

import os
import shutil
import tempfile
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tests.kit.lab.common import Unavailable, cache_dir, install_missing, locked, run
from tests.kit.lab.root import ISOLATED

from shardwright.errors import ApplyError
from shardwright.platforms.hosts.bundle.apt import Apt, own_mirrors

WRONG_PROCESSOR = "ptrace set fp regs failed"
"""The last words of Debian 12's User-Mode Linux on a Xeon with AMX, before it runs any program."""
NEWER_SUITE = "forky"
NEWER_OPTIONS = ("seccomp=auto", "nfsv4.directory_delegations=0")
"""System calls are faster with seccomp. With delegations of directories, NFS-Ganesha 4.3 causes "Remote I/O error"."""


@dataclass(frozen=True)
class GuestKernel:
    """The package `user-mode-linux`, unpacked below `root`."""

    root: Path
    options: tuple[str, ...] = ()

    @property
    def command(self) -> tuple[str, ...]:
        """The start of its command line."""
        return str(self.root / "usr/bin/linux.uml"), *self.options

    @property
    def is_fast(self) -> bool:
        """Whether it traps system calls by seccomp."""
        return "seccomp=auto" in self.options

    @property
    def modules(self) -> Path:
        """What a guest needs as /usr/lib/modules."""
        return self.root / "usr/lib/uml/modules"


@cache
def guest_kernel() -> GuestKernel:
    """The kernel for guests. Installs it if it is missing.

    Raises:
        Unavailable: there is none. Ubuntu, for example, has no such package.
    """
    install_missing({"linux.uml": "user-mode-linux"})
    installed = GuestKernel(Path("/"))
    if WRONG_PROCESSOR not in _trial_boot(installed):
        return installed
    return _newer_kernel()


@cache
def fastest_kernel() -> GuestKernel:
    """The newer kernel, if the archive has it. Only that one runs the probes of pods in time."""
    try:
        return _newer_kernel()
    except Unavailable:
        return guest_kernel()


def _newer_kernel() -> GuestKernel:
    root = cache_dir() / f"user-mode-linux-{NEWER_SUITE}"
    with locked(cache_dir() / "user-mode-linux.lock"):
        if not root.exists():
            _unpack_newer(root)
    return GuestKernel(root, NEWER_OPTIONS)


def _unpack_newer(root: Path) -> None:
    """It needs a newer C library than this machine has, so it gets its own."""
    install_missing({"patchelf": "patchelf"})
    draft, libraries = root.with_suffix(".draft"), root / "usr/lib/x86_64-linux-gnu"
    shutil.rmtree(draft, ignore_errors=True)
    with tempfile.TemporaryDirectory() as directory:
        try:
            apt = Apt(Path(directory), own_mirrors(), NEWER_SUITE, "x86_64", allow_expired=_accepts_old_lists())
            apt.update()
            packages = apt.download("user-mode-linux", "libc6")
        except ApplyError as error:
            raise Unavailable(f"this processor needs a newer User-Mode Linux: {error.message}") from error
        for package in packages:
            run("dpkg-deb", "--extract", package, draft, timeout=300)
    loader = libraries / "ld-linux-x86-64.so.2"
    run("patchelf", "--set-interpreter", loader, "--set-rpath", libraries, *GuestKernel(draft).command)
    draft.rename(root)


def _accepts_old_lists() -> bool:
    """Whether this machine's apt does, as it must with a snapshot of the archive. Signatures are checked either way."""
    return "false" in run("apt-config", "shell", "check", "Acquire::Check-Valid-Until/b").stdout


def _trial_boot(kernel: GuestKernel) -> str:
    """The console of a guest whose first program ends at once."""
    words = (
        "mem=64M root=/dev/root rootfstype=hostfs rootflags=/ ro init=/bin/true con=null con0=null,fd:1 console=tty0"
    )
    # The kernel then panics, and signals its whole process group.
    command = ("timeout", "--signal=KILL", "30", "setsid", "prlimit", "--core=0", *kernel.command, *words.split())
    with tempfile.TemporaryDirectory() as home:
        return run(*ISOLATED, *command, check=False, env={**os.environ, "HOME": home, "TMPDIR": "/dev/shm"}).stdout
