"""A disk that can lose power: ext4 or XFS in an image file, on a loop device.

Killing processes keeps the page cache, so it loses no byte. A cut shuts the file system down without a flush, as the
kernel's own tests do. It does not tear sectors, and loses nothing that has reached the device.
"""

from __future__ import annotations

import fcntl
import os
import struct
from dataclasses import dataclass
from pathlib import Path

from tests.kit.lab.common import LabError, Unavailable, install_missing, missing_tools, run
from tests.kit.lab.probes import require_loop_device

FILE_SYSTEMS = ("ext4", "xfs")
PACKAGES = {"ext4": "e2fsprogs", "xfs": "xfsprogs"}
FORMAT_OPTIONS = {"ext4": ("-b", "4096", "-E", "lazy_itable_init=1,lazy_journal_init=1"), "xfs": ()}
MOUNT_OPTIONS = {"ext4": "loop,noinit_itable", "xfs": "loop,nouuid"}
SIZE = 4 << 30
"""Bytes. The image is sparse."""
FS_IOC_SHUTDOWN = 0x8004587D
WITHOUT_FLUSH = struct.pack("I", 2)


def require_file_system(kind: str) -> None:
    """Install its tools. Raises `Unavailable` if this machine can't mount such a disk."""
    if run("env", "unshare", "--mount", "true", check=False).returncode:
        raise Unavailable("a power cut needs a root that may mount a disk (CAP_SYS_ADMIN)")
    require_loop_device()
    if not _kernel_has(kind) and not missing_tools(["modprobe"]):
        run("modprobe", kind, check=False)
    if not _kernel_has(kind):
        raise Unavailable(f"this kernel has no {kind}")
    install_missing({f"mkfs.{kind}": PACKAGES[kind]})


def _kernel_has(kind: str) -> bool:
    return kind in Path("/proc/filesystems").read_text().split()


def is_mounted(path: Path) -> bool:
    """`Path.is_mount` says no on XFS after a cut, where `stat` fails."""
    point = os.path.realpath(path).replace(" ", "\\040")
    return any(line.split()[1] == point for line in Path("/proc/self/mounts").read_text().splitlines())


@dataclass(frozen=True)
class Disk:
    """The file system that is mounted on `path`. Its image lies beside that directory."""

    path: Path
    kind: str

    @property
    def image(self) -> Path:
        return self.path.with_name(f"{self.path.name}.img")

    def create(self) -> None:
        """Format and mount an empty disk."""
        require_file_system(self.kind)
        self.path.mkdir(parents=True, exist_ok=True)
        with self.image.open("xb") as file:
            file.truncate(SIZE)
        run(f"mkfs.{self.kind}", "-q", *FORMAT_OPTIONS[self.kind], self.image, timeout=300)
        self.mount()
        if self.kind == "ext4":
            (self.path / "lost+found").rmdir()

    def mount(self) -> None:
        if not is_mounted(self.path):
            run("mount", "-t", self.kind, "-o", MOUNT_OPTIONS[self.kind], self.image, self.path, timeout=300)

    def sync(self) -> None:
        run("sync", "--file-system", self.path, timeout=300)

    def cut(self) -> None:
        """From now on, nothing more reaches the disk.

        Raises:
            LabError: something else than this disk is at its path. Then nothing is shut down.
        """
        handle = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            # On a plain directory, the call would shut down this machine's own disk. So check the very handle.
            if not self._is_on_image(os.fstat(handle).st_dev):
                raise LabError(f"{self.path} is not a loop mount of {self.image}, so its power was not cut")
            fcntl.ioctl(handle, FS_IOC_SHUTDOWN, WITHOUT_FLUSH)
        finally:
            os.close(handle)

    def recover(self) -> None:
        """Mount what a cut has left. It uses a copy, because another mount namespace may still hold the old image."""
        copy = self.image.with_suffix(".copy")
        run("umount", "--lazy", self.path, timeout=300)
        run("cp", "--sparse=always", self.image, copy, timeout=300)
        copy.replace(self.image)
        self.mount()

    def remove(self) -> None:
        if is_mounted(self.path):
            run("umount", "--lazy", self.path, timeout=300)
        self.image.unlink(missing_ok=True)

    def _is_on_image(self, device: int) -> bool:
        backing_file = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
        return backing_file.exists() and backing_file.read_text().removesuffix("\n") == str(self.image.resolve())
