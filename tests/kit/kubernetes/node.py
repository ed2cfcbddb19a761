"""One node: its namespaces, its cgroups, and the daemons in them. The control plane also runs on a node.

The process and mount namespaces belong to the node's first process. When it is killed, the kernel ends all processes of
the node and removes its mounts. So a node dies like a machine, and a killed lab leaves nothing behind.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from tests.kit.kubernetes.network import CONTROL_PLANE, ClusterNetwork
from tests.kit.lab.cgroups import CGROUPS, give_controllers, is_version_2
from tests.kit.lab.common import LabError, run, wait_for

FILES = Path(__file__).with_name("files")
START_LIMIT = 60.0


class Node:
    """Controls one node: n1, n2, ..., or the control plane, which has the number 0."""

    start_limit = START_LIMIT

    def __init__(self, home: Path, build: Path, network: ClusterNetwork, number: int) -> None:
        self.name = f"n{number}" if number != CONTROL_PLANE else "control-plane"
        self.home, self.build, self.network, self.number = home / self.name, build, network, number
        self.address = network.address(number)
        self.cgroup = self.namespace = network.unique(number)

    # --- life ----------------------------------------------------------------------------------

    def boot(self) -> None:
        """Start the first process. The node keeps its disk."""
        self.home.mkdir(parents=True, exist_ok=True)
        (self.home / "booted").unlink(missing_ok=True)
        space = ["nsenter", f"--net=/run/netns/{self.namespace}", "unshare", "--mount", "--pid", "--uts", "--ipc"]
        init = [str(path) for path in (FILES / "node-init", self.home, self.build)]
        self._spawn("node-init", [*space, "--fork", "--kill-child", "--mount-proc", *init, self.name])
        self.wait("it to boot", (self.home / "booted").exists, "node-init")

    def kill(self) -> None:
        """Simulate the loss of the node: kill all its processes at once."""
        for pid in self._processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        wait_for(lambda: not self._processes(), START_LIMIT, f"the processes of {self.name} to end")

    def first_process(self) -> int | None:
        """The process ID on this machine of the node's first process; None while the node is down."""
        for pid in self._processes():
            with contextlib.suppress(OSError):
                status = Path(f"/proc/{pid}/status").read_text()
                own = next(line for line in status.splitlines() if line.startswith("NSpid:")).split()[1:]
                if len(own) == 2 and own[1] == "1":
                    return pid
        return None

    def _processes(self) -> list[int]:
        found = run("ip", "netns", "pids", self.namespace, check=False).stdout.split()
        return [int(pid) for pid in found]

    # --- what runs on it -----------------------------------------------------------------------

    def start(self, program: str, *options: str) -> None:
        """Start a daemon of the build. Each has its own log file."""
        self._spawn(program, self.command(program, *options))

    def end(self, program: str) -> None:
        """Kill a daemon, and wait until it is gone."""
        found = [Path(f"/proc/{pid}") for pid in self._processes()]
        (daemon,) = [one for one in found if (one / "comm").read_text().strip() == program[:15]]
        os.kill(int(daemon.name), signal.SIGKILL)
        wait_for(lambda: not daemon.exists(), START_LIMIT, f"{program} of {self.name} to end")

    def _spawn(self, name: str, words: Sequence[str]) -> None:
        """Start a process that keeps running when this one ends."""
        with self.log(name).open("ab") as log:
            subprocess.run(["setsid", "--fork", *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=True)

    def exec(
        self, *command: str, check: bool = True, timeout: float = 60, stdin: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Run a command on the node as root.

        The programs of the build, such as `ctr` and `kubectl`, are in its PATH.
        """
        return run(*self.command(*command), check=check, timeout=timeout, stdin=stdin)

    def command(self, *words: str) -> list[str]:
        """The command line that runs `words` inside the node's namespaces."""
        pid = self.first_process()
        if pid is None:
            raise LabError(f"{self.name} is down")
        path = "PATH=/run/build/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
        return ["nsenter", f"--target={pid}", "--mount", "--pid", "--net", "--uts", "--ipc", "--", "env", path, *words]

    # --- files ---------------------------------------------------------------------------------

    def log(self, program: str) -> Path:
        """The log file of a daemon."""
        return self.home / f"{program}.log"

    def wait(self, what: str, condition: Callable[[], bool], program: str) -> None:
        """Wait for a condition. If it fails, the error has the end of the log of `program`."""
        try:
            wait_for(condition, self.start_limit, f"{self.name}: {what}", interval=0.1)
        except LabError as late:
            raise LabError(f"{late}; {self.log(program)} ends with:\n{last_lines(self.log(program))}") from None

    def write(self, name: str, template: str, values: Mapping[str, str]) -> None:
        """Write a file of the node from a template in `files/`, with its ``@NAMES@`` replaced."""
        target = self.home / name
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(filled(template, values))

    # --- cgroups -------------------------------------------------------------------------------

    def make_cgroups(self) -> None:
        """Create a cgroup for the kubelet in each hierarchy. It may use all CPUs."""
        if is_version_2():
            (CGROUPS / self.cgroup).mkdir(exist_ok=True)
            give_controllers(CGROUPS / self.cgroup, *(CGROUPS / "cgroup.controllers").read_text().split())
            return
        for hierarchy in _hierarchies():
            own = hierarchy / self.cgroup
            own.mkdir(exist_ok=True)
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (hierarchy / name).exists():
                    (own / name).write_text((hierarchy / name).read_text())

    def remove_cgroups(self) -> None:
        """Remove the cgroups of the node, which must be down.

        The kernel may need a moment until dead processes are gone.
        """
        # If cgroup versions 1 and 2 exist side by side, containerd also creates a group in version 2.
        found = [CGROUPS / self.cgroup, *CGROUPS.glob(f"*/{self.cgroup}")]
        wait_for(lambda: all(_removed(path) for path in found), START_LIMIT, f"the cgroups of {self.name} to be free")


def _removed(cgroup: Path) -> bool:
    run("find", cgroup, "-depth", "-type", "d", "-delete", check=False)
    return not cgroup.exists()


def _hierarchies() -> list[Path]:
    """The mount points of cgroups of version 1."""
    return [path for path in CGROUPS.iterdir() if path.is_dir() and not path.is_symlink() and path.name != "unified"]


def filled(template: str, values: Mapping[str, str]) -> str:
    """A template in `files/`, with its ``@NAMES@`` replaced."""
    text = (FILES / template).read_text()
    for name, value in values.items():
        text = text.replace(f"@{name}@", value)
    return text


def last_lines(file: Path, count: int = 12) -> str:
    """The end of a log, or a note that there is none."""
    if not file.exists():
        return "(there is no such log)"
    return "\n".join(file.read_text(errors="replace").splitlines()[-count:]) or "(it is empty)"
