"""What the processes of a service or container have used so far, as the kernel counts it."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from tests.kit.lab.cgroups import CGROUPS, is_version_2


def container_cpu(pid: int) -> float:
    """The CPU seconds of the container of this process. They include its probes, but not the kubelet and containerd."""
    group = _group(pid, "cpuacct")
    if is_version_2():
        return int((group / "cpu.stat").read_text().split()[1]) / 1e6
    return int((group / "cpuacct.usage").read_text()) / 1e9


def service_cpu(pid: int) -> float:
    """The CPU seconds of all processes in the systemd unit of this one, and of their ended children."""
    seconds = 0.0
    for process in _processes(pid):
        with suppress(FileNotFoundError, ProcessLookupError):
            # The scheduler's count is finer than the 10 ms of `stat`, but leaves out children.
            seconds += sum(int(file.read_text().split()[0]) for file in process.glob("task/*/schedstat")) / 1e9
            seconds += sum(map(int, (process / "stat").read_text().rpartition(")")[2].split()[13:15])) / 100
    return seconds


def written_bytes(pid: int) -> int:
    """The bytes that the processes beside this one, and their ended children, have sent toward a disk."""
    return _total(pid, "io", "write_bytes:")


def memory_bytes(pid: int) -> int:
    """The anonymous memory of the processes beside this one. Pages that a fork shares count once."""
    return _total(pid, "smaps_rollup", "Pss_Anon:") * 1024


def _total(pid: int, file: str, name: str) -> int:
    total = 0
    for process in _processes(pid):
        with suppress(FileNotFoundError, ProcessLookupError):
            words = (process / file).read_text().split()
            total += int(words[words.index(name) + 1])
    return total


def _processes(pid: int) -> list[Path]:
    return [Path("/proc", member) for member in (_group(pid, "name=systemd") / "cgroup.procs").read_text().split()]


def _group(pid: int, controller: str) -> Path:
    wanted = "" if is_version_2() else controller
    for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if wanted in controllers.split(","):
            return CGROUPS / wanted.removeprefix("name=") / path.lstrip("/")
    raise LookupError(f"process {pid} has no control group for {controller}")
