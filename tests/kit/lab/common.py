"""Helpers for every part of the lab: errors, commands, waiting with a limit, file locks, the cache directory."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from unittest import SkipTest

CACHE_VARIABLE = "SHARDWRIGHT_LAB_CACHE"
DEFAULT_CACHE = "/var/cache/shardwright-lab"
APT_LOCK = Path("/etc/apt")
"""Locked while apt-get runs, also by scripts/common. Every user can open it, whatever the checkout or the cache."""

TOOLS = {
    "systemd-nspawn": "systemd-container",
    "debootstrap": "debootstrap",
    "ip": "iproute2",
    "iptables": "iptables",
    "ssh-keygen": "openssh-client",
    "mkfs.ext4": "e2fsprogs",
}


class LabError(RuntimeError):
    """The lab could not do something. The message says what happened."""


class Unavailable(LabError, SkipTest):
    """This machine can't do something. pytest skips the test that raises it, with the message as the reason."""


DEFAULT_LAB = "lab"
"""The name of the default lab."""


def cache_dir() -> Path:
    """The directory for root file systems, the lab's ssh key, and the state of each lab.

    It is outside of any checkout.
    """
    return Path(os.environ.get(CACHE_VARIABLE) or DEFAULT_CACHE)


def run(
    *argv: str | Path,
    check: bool = True,
    timeout: float = 60,
    stdin: str | None = None,
    env: dict[str, str] | None = None,
) -> subprocess.CompletedProcess[str]:
    """Run a command and return its result. The timeout is in seconds.

    Raises:
        LabError: the command failed (only with `check`) or timed out. The message has its output.
    """
    words = [str(word) for word in argv]
    env = dict(os.environ if env is None else env)
    env["PATH"] = env.get("PATH", "/usr/bin:/bin") + ":/usr/sbin:/sbin"
    try:
        done = subprocess.run(
            words,
            input="" if stdin is None else stdin,
            env=env,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=timeout,
            check=False,
        )
    except subprocess.TimeoutExpired as late:
        raise LabError(f"{' '.join(words)}: not done after {timeout:g} s") from late
    if check and done.returncode:
        said = (done.stderr.strip() or done.stdout.strip())[-2000:]
        raise LabError(f"{' '.join(words)}: exit {done.returncode}: {said}")
    return done


def wait_for(condition: Callable[[], bool], limit: float, what: str, interval: float = 0.05) -> None:
    """Wait until `condition` holds. Raises a LabError that names `what` after `limit` seconds."""
    end = time.monotonic() + limit
    while not condition():
        if time.monotonic() > end:
            raise LabError(f"waited {limit:g} s for {what}")
        time.sleep(interval)


@contextmanager
def locked(path: Path, limit: float = 600) -> Iterator[None]:
    """Hold an exclusive lock on the file or directory `path`; the kernel frees it if the holder is killed."""
    path.parent.mkdir(parents=True, exist_ok=True)
    handle = os.open(path, os.O_RDONLY if path.is_dir() else os.O_WRONLY | os.O_CREAT, 0o666)
    try:

        def taken() -> bool:
            try:
                fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
            return True

        wait_for(taken, limit, f"the lock {path}", interval=0.2)
        yield
    finally:
        os.close(handle)


def apt_get(*words: str, check: bool = True, cwd: Path = Path("/")) -> subprocess.CompletedProcess[str]:
    """Run apt-get on this machine, one at a time: `update` does not wait for another one, whatever its options."""
    command = ("apt-get", "-qy", "-o", "DPkg::Lock::Timeout=120", *words)
    with locked(APT_LOCK, limit=900):
        return run("env", f"--chdir={cwd}", "DEBIAN_FRONTEND=noninteractive", *command, check=check, timeout=600)


def apt_install(*packages: str) -> None:
    """Install Debian packages on this machine. Updates the package lists if they are missing or too old for that.

    Raises:
        Unavailable: this user can't install packages, or the distribution lacks one. Then none is installed.
        LabError: the installation failed.
    """
    if os.geteuid() != 0 or missing_tools(["apt-get"]):
        raise Unavailable(f"{', '.join(packages)} can't be installed without root and apt-get")
    install = ("install", "--no-install-recommends", *packages)
    if apt_get(*install, check=False).returncode:
        apt_get("update")
        if unknown := [name for name in packages if not run("apt-cache", "madison", name).stdout.strip()]:
            raise Unavailable(f"the apt sources of this machine have no package {', '.join(unknown)}")
        apt_get(*install)


def missing_tools(tools: Iterable[str] = TOOLS) -> list[str]:
    """Those of the programs that this machine does not have."""
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
    return [tool for tool in tools if not shutil.which(tool, path=path)]


def install_missing(packages_of: Mapping[str, str], say: Callable[[str], None] = lambda text: None) -> None:
    """Install the Debian package of each program that is missing.

    Looks under the lock: while another process installs a package, its program is there before it works.
    """
    with locked(cache_dir() / "tools.lock", limit=1800):
        if missing := missing_tools(packages_of):
            say(f"installing {', '.join(missing)}")
            apt_install(*sorted({packages_of[tool] for tool in missing}))
