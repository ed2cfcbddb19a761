"""One lab host, seen from this machine: an overlay, a network namespace, cgroups, and a systemd-nspawn process.

Commands do not use ssh. They enter the namespaces of the host's first process, so tests can check a host by other means
than the code under test. That process is looked up each time, because a host may reboot itself.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import uuid
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

from tests.kit.lab.cgroups import CGROUPS, is_version_2, limit_memory, memory_root
from tests.kit.lab.common import LabError, run, wait_for
from tests.kit.lab.disk import Disk, is_mounted
from tests.kit.lab.network import Network

MEMORY_VARIABLE = "SHARDWRIGHT_LAB_MEM"
BOOT_LIMIT = 90.0

# open_tree, setns, move_mount: moves a mount to another mount namespace. This needs a process of its own.
MOUNT_ACROSS = """
import ctypes, os, sys
folder, leader, path = sys.argv[1:]
libc = ctypes.CDLL(None, use_errno=True)
def do(number):
    if number < 0:
        raise OSError(ctypes.get_errno(), "mounting across")
    return number
tree = do(libc.syscall(428, -100, folder.encode(), 1 | os.O_CLOEXEC))
space = os.open(f"/proc/{leader}/ns/mnt", os.O_RDONLY)
do(libc.setns(space, 0))
do(libc.syscall(429, tree, b"", -100, path.encode(), 4))
"""


@dataclass
class Record:
    """What is saved about a host between commands. `booted` is false until the host is completely set up."""

    suite: str = "bookworm"
    layers: list[str] = field(default_factory=list)
    disks: dict[str, str] = field(default_factory=dict)
    booted: bool = False
    file_system: str = ""


class Machine:
    """Controls one host. Not thread-safe, but different machines are independent of each other."""

    def __init__(self, home: Path, network: Network, number: int) -> None:
        self.home, self.network, self.number = home, network, number
        self.name = f"h{number}"
        self.merged = home / "root"
        self.unique = network.namespace(number)
        self._record = home / "host.json"

    # --- what is -------------------------------------------------------------------------------

    def record(self) -> Record:
        """The saved record. If there is none, or it is incomplete after a kill, the record of a new host."""
        try:
            return Record(**json.loads(self._record.read_text()))
        except FileNotFoundError, json.JSONDecodeError:
            return Record()

    def remember(self, record: Record) -> None:
        """Save the record atomically, by renaming a new file."""
        draft = self._record.with_suffix(".new")
        draft.write_text(json.dumps(asdict(record)))
        draft.rename(self._record)

    @property
    def disk(self) -> Disk | None:
        """The disk under the host's root, if it has one of its own."""
        kind = self.record().file_system
        return Disk(self.home / "disks/root", kind) if kind else None

    @property
    def files(self) -> Path:
        """The files that the host has written: the upper layer of its root. Change them only while it is down."""
        return (self.disk.path if self.disk else self.home) / "upper"

    def supervisor(self) -> int | None:
        """The process ID of the host's supervisor; None if it does not run.

        Also checks its command line, as IDs are reused.
        """
        try:
            pid = int((self.home / "pid").read_text())
            words = re.split(rb"[\0 ]", Path(f"/proc/{pid}/cmdline").read_bytes())
        except OSError, ValueError:
            return None
        return pid if f"--machine={self.unique}".encode() in words else None

    def leader(self) -> int | None:
        """The process ID on this machine of the host's process 1; None while the host is down or reboots."""
        supervisor = self.supervisor()
        for child in _children(supervisor) if supervisor else []:
            for pid in _children(child):
                if _is_first(pid):
                    return pid
        return None

    def alive(self) -> bool:
        """Whether the host's systemd answers, even if units have failed."""
        try:
            state = self.exec(["systemctl", "is-system-running"], check=False, timeout=20).stdout.strip()
        except LabError:  # it is down, or has just ended
            return False
        return state not in ("", "offline", "unknown", "stopping")

    # --- life ----------------------------------------------------------------------------------

    def create(self, suite: str, layers: Sequence[str], host_key: Path | None, file_system: str = "") -> None:
        """Create a new host on these layers and boot it. Deletes an existing one.

        `host_key` is its ssh host key, and it also gets a new identity. With None, the layers must already have both.
        """
        self.kill()
        self._drop_disks()
        self.home.mkdir(parents=True, exist_ok=True)
        self.remember(Record(suite, list(layers), file_system=file_system))
        if self.disk:
            self.disk.create()
        for folder in (self.files, self.files.with_name("work")):
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
        self.mount()
        if host_key is not None:
            self._identify(host_key)
        self.boot()
        if self.disk:
            self.disk.sync()
        record = self.record()
        record.booted = True
        self.remember(record)

    def _identify(self, host_key: Path) -> None:
        self._write("etc/machine-id", f"{uuid.uuid4().hex}\n")
        self._write("etc/hostname", f"{self.name}\n")
        self._write("etc/hosts", f"127.0.0.1 localhost\n{self.network.address(self.number)} {self.name}\n")
        self._write("etc/resolv.conf", resolver())
        for suffix, mode in (("", 0o600), (".pub", 0o644)):
            text = host_key.with_name(host_key.name + suffix).read_text()
            self._write(f"etc/ssh/ssh_host_ed25519_key{suffix}", text, mode)

    def _write(self, path: str, text: str, mode: int = 0o644) -> None:
        target = self.merged / path
        target.unlink(missing_ok=True)
        target.touch(mode)
        target.chmod(mode)
        target.write_text(text)

    def mount(self) -> None:
        """Mount the overlay if it is not mounted."""
        if is_mounted(self.merged):
            return
        self.merged.mkdir(exist_ok=True)
        lower = ":".join(self.record().layers)
        options = f"lowerdir={lower},upperdir={self.files},workdir={self.files.with_name('work')}"
        if self.disk:
            self.disk.mount()
            run("mount", "-t", "overlay", "overlay", "-o", options, self.merged)
            return
        # With `volatile`, no sync waits for the disk. It leaves a mark that refuses the next mount.
        shutil.rmtree(self.home / "work/work/incompat", ignore_errors=True)
        volatile = ",volatile" * (tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= (5, 10))
        run("mount", "-t", "overlay", "overlay", "-o", options + volatile, self.merged)

    def boot(self) -> None:
        """Boot with the current disk. Returns when systemd reports that the host is running.

        Raises:
            LabError: the host does not boot, or some units failed. The message names them.
        """
        self.power_on()
        self._await_running()

    def power_on(self) -> None:
        """Begin to boot with the current disk, and return at once."""
        self.mount()
        self.network.plug(self.number)
        (self.home / "pid").unlink(missing_ok=True)
        joins = [_join(group) for group in self._make_cgroups()]
        once = " && ".join([*joins, f"exec {' '.join(self._nspawn())}"])
        # When the host reboots itself, systemd-nspawn exits with 133, and its caller must start it again. The file gets
        # its name only when it has the process ID: an empty file would look like a host that has ended.
        pid = self.home / "pid"
        loop = f"echo $$ > {pid}.new; mv {pid}.new {pid}; while :; do sh -c '{once}'; [ $? -eq 133 ] || exit; done"
        env = {**os.environ, "SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network", "SYSTEMD_NSPAWN_LOCK": "0"}
        if not is_version_2():
            env["SYSTEMD_NSPAWN_UNIFIED_HIERARCHY"] = "0"
        with (self.home / "console.log").open("ab") as log:
            subprocess.run(
                ["setsid", "--fork", "sh", "-c", loop],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=env,
                check=True,
            )
        wait_for(pid.exists, BOOT_LIMIT, f"the supervisor of {self.name}")

    def _nspawn(self) -> list[str]:
        disks = [f"--bind={disk}:{path}" for path, disk in self.record().disks.items()]
        return [
            "systemd-nspawn",
            "--quiet",
            "--boot",
            f"--directory={self.merged}",
            f"--machine={self.unique}",
            f"--hostname={self.name}",
            "--register=no",
            "--keep-unit",
            "--settings=no",
            "--link-journal=no",
            "--resolv-conf=off",
            "--timezone=off",
            "--console=read-only",
            f"--network-namespace-path=/run/netns/{self.unique}",
            "--capability=CAP_NET_ADMIN",
            *disks,
        ]

    def _await_running(self) -> None:
        def settled() -> bool:
            if self.leader() is None:
                if (self.home / "pid").exists() and self.supervisor() is None:
                    raise LabError(f"{self.name}: systemd-nspawn ended at once: {self.console()}")
                return False
            state = self.exec(["systemctl", "is-system-running", "--wait"], check=False).stdout.strip()
            if state == "degraded":
                failed = self.exec(["systemctl", "--failed", "--plain", "--no-legend"], check=False).stdout
                raise LabError(f"{self.name}: came up degraded: {failed.strip()}")
            return state == "running"

        wait_for(settled, BOOT_LIMIT, f"{self.name} to boot; console: {self.home}/console.log")

    def console(self) -> str:
        """The end of the host's console output."""
        try:
            return (self.home / "console.log").read_text(errors="replace")[-1500:].strip()
        except FileNotFoundError:
            return ""

    def kill(self) -> None:
        """Kill all processes of the host at once, and disconnect its network. Its page cache stays."""
        leader, supervisor = self.leader(), self.supervisor()
        for pid in (supervisor, leader):
            if pid is not None:
                _kill(pid)
        wait_for(lambda: self.supervisor() is None, 30, f"the end of {self.name}")
        self._cleanup()

    def shutdown(self, limit: float = 60) -> None:
        """Shut the host down cleanly, with SIGRTMIN+4 to its process 1. The limit is in seconds."""
        leader = self.leader()
        if leader is not None:
            os.kill(leader, signal.SIGRTMIN + 4)
            wait_for(lambda: self.supervisor() is None, limit, f"{self.name} to shut down")
        self._cleanup()

    def discard(self, keep_key: bool = False) -> None:
        """Kill the host and delete all its files. With `keep_key`, its ssh host key stays."""
        self.kill()
        self._drop_disks()
        for entry in self.home.iterdir():
            if not (keep_key and entry.name.startswith("ssh_host_")):
                shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
        if not keep_key:
            self.home.rmdir()

    def _drop_disks(self) -> None:
        for folder in (self.home / "disks").glob("*"):
            if is_mounted(folder):
                run("umount", folder)
        shutil.rmtree(self.home / "disks", ignore_errors=True)

    def attach(self, folder: Path, path: str) -> None:
        """Mount `folder` of this machine on the directory `path` of the running host.

        Copies that directory's content to it first.
        """
        leader = self.entry()[2]
        self.exec(["mkdir", "-p", path])
        run("cp", "-a", f"/proc/{leader}/root{path}/.", folder)
        run(sys.executable, "-c", MOUNT_ACROSS, folder, leader, path)

    def share(self, folder: Path, path: str) -> None:
        """Let the running host read `folder` of this machine as `path`, until it stops."""
        self.exec(["mkdir", "-p", path])
        run(sys.executable, "-c", MOUNT_ACROSS, folder, self.entry()[2], path)
        self.exec(["mount", "-o", "remount,bind,ro", path])

    def _cleanup(self) -> None:
        for group in self._cgroups():
            _empty_cgroup(group)
            with contextlib.suppress(OSError):
                group.parent.rmdir()
        self.network.unplug(self.number)
        wait_for(self._unmounted, 15, f"{self.merged} to be unmounted")
        (self.home / "pid").unlink(missing_ok=True)

    def _unmounted(self) -> bool:
        return not is_mounted(self.merged) or run("umount", self.merged, check=False).returncode == 0

    # --- commands ------------------------------------------------------------------------------

    def entry(self) -> list[str]:
        """The prefix for a command line that makes it run inside the host as root, without ssh.

        Raises:
            LabError: the host is not running.
        """
        leader = self.leader()
        if leader is None:
            raise LabError(f"{self.name} is not running")
        path = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
        clean = ["env", "-i", path, "HOME=/root", "LC_ALL=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"]
        return ["nsenter", "-t", str(leader), "-m", "-u", "-i", "-n", "-p", "-r", "-w", *clean]

    def exec(
        self, command: str | Sequence[str], check: bool = True, timeout: float = 120, stdin: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Run a command inside the host as root. A text is run by its shell. The timeout is in seconds."""
        words = ["sh", "-c", command] if isinstance(command, str) else list(command)
        # The child of nsenter survives nsenter. So a command that hangs must be killed from inside.
        limited = ["timeout", "--signal=KILL", str(timeout + 1), *words]
        return run(*self.entry(), *limited, check=check, timeout=timeout, stdin=stdin)

    def inside_network(self, *argv: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Run a program of this machine in the host's network namespace."""
        return run("ip", "netns", "exec", self.unique, *argv, check=check)

    # --- cgroups -------------------------------------------------------------------------------

    def _cgroups(self) -> list[Path]:
        """The cgroups of this host, one per hierarchy.

        Not for cpuset: a new group there has no CPUs and rejects processes.
        """
        own = Path("shardwright-lab") / self.unique
        if is_version_2():
            return [CGROUPS / own]
        real = {tree.resolve() for tree in CGROUPS.iterdir() if (tree / "cgroup.procs").exists()}
        return sorted(tree / own for tree in real if tree.name != "cpuset")

    def _make_cgroups(self) -> list[Path]:
        groups = self._cgroups()
        for group in groups:
            wait_for(lambda group=group: _made(group), 5, f"the cgroup {group}")  # type: ignore[misc]
            # Otherwise all hosts together get as much of a busy processor as one process outside.
            if (shares := group.parent / "cpu.shares").exists():
                hosts = [folder for folder in group.parent.iterdir() if folder.is_dir()]
                shares.write_text(str(1024 * len(hosts)))
            if os.environ.get(MEMORY_VARIABLE) and group.is_relative_to(memory_root()):
                limit_memory(group, os.environ[MEMORY_VARIABLE])
        return groups


def _join(group: Path) -> str:
    """The command with which a shell enters a host's cgroup."""
    # In version 2, a group that hands controllers down takes no process. The group of an earlier boot does that.
    if is_version_2():
        return f"mkdir {group}/boot-$$ && echo $$ > {group}/boot-$$/cgroup.procs"
    return f"echo $$ > {group}/cgroup.procs"


def _made(group: Path) -> bool:
    """Create a cgroup. Returns False if another host removed the empty parent at the same moment."""
    with contextlib.suppress(FileNotFoundError):
        group.mkdir(parents=True, exist_ok=True)
    return group.exists()


def _children(pid: int) -> list[int]:
    try:
        return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
    except OSError:
        return []


def _is_first(pid: int) -> bool:
    """Whether a process is pid 1 of a pid namespace."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False
    spaces = next((line.split()[1:] for line in status.splitlines() if line.startswith("NSpid:")), [])
    return len(spaces) > 1 and spaces[-1] == "1"


def _kill(pid: int) -> None:
    try:
        os.kill(pid, signal.SIGKILL)
    except ProcessLookupError:
        return


def _empty_cgroup(group: Path) -> None:
    """Kill all processes in a host's cgroup, then remove it. The group never has processes of others."""

    def pids() -> list[int]:
        return [int(pid) for file in group.rglob("cgroup.procs") for pid in file.read_text().split()]

    def gone() -> bool:
        if not group.exists():
            return True
        try:
            for pid in pids():
                _kill(pid)
            for folder in sorted((path for path in group.rglob("*") if path.is_dir()), reverse=True):
                folder.rmdir()
            group.rmdir()
        except OSError:
            return not group.exists()
        return True

    wait_for(gone, 30, f"the end of the processes in {group}")


def resolver() -> str:
    """The resolv.conf for hosts: that of this machine, but not with a local resolver, which hosts can't reach."""
    for file in (Path("/etc/resolv.conf"), Path("/run/systemd/resolve/resolv.conf")):
        if file.exists():
            text = file.read_text()
            if not any(line.startswith("nameserver 127.") for line in text.splitlines()):
                return text
    return ""
