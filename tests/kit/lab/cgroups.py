"""Control groups of version 1 and 2: where they are, and their limits on memory."""

from __future__ import annotations

from pathlib import Path

CGROUPS = Path("/sys/fs/cgroup")


def is_version_2() -> bool:
    """Whether this machine has one hierarchy for all controllers."""
    return (CGROUPS / "cgroup.controllers").exists()


def memory_root() -> Path:
    """The top of the hierarchy that can limit memory."""
    return CGROUPS if is_version_2() else CGROUPS / "memory"


def give_controllers(group: Path, *controllers: str) -> None:
    """In version 2, a group has only the controllers that each group above it hands down."""
    for parent in reversed(group.relative_to(CGROUPS).parents):
        (CGROUPS / parent / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in controllers))


def limit_memory(group: Path, limit: int | str) -> None:
    """Limit a group to a number of bytes, or to a size such as ``256M``. It gets no swap."""
    if not is_version_2():
        (group / "memory.limit_in_bytes").write_text(str(limit))
        (group / "memory.swappiness").write_text("0")
        return
    give_controllers(group, "memory")
    (group / "memory.max").write_text(str(limit))
    if (group / "memory.swap.max").exists():
        (group / "memory.swap.max").write_text("0")


def anonymous_memory(group: Path) -> int:
    """The bytes that the processes of a group use, without the page cache."""
    return _count(group / "memory.stat", "anon" if is_version_2() else "rss")


def oom_kills(group: Path) -> int:
    """How many processes of a group the kernel has killed for lack of memory."""
    return _count(group / ("memory.events" if is_version_2() else "memory.oom_control"), "oom_kill")


def _count(file: Path, name: str) -> int:
    counts = dict(line.split() for line in file.read_text().splitlines())
    return int(counts[name])
