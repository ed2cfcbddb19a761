"""A machine with a kernel of its own (User-Mode Linux), because only a kernel can mount NFS; and an NFS server.

The guest sees the files of this machine, and keeps what it writes in its memory. So it needs no disk image, and boots in
a few seconds. It has no systemd and no sshd: commands reach it as files in a directory that it watches.
For a whole host with a kernel of its own, see `own_kernel`.
"""

from __future__ import annotations

import itertools
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Protocol

from tests.kit.lab.common import LabError, Unavailable, install_missing, run, wait_for
from tests.kit.lab.guest_kernel import GuestKernel, guest_kernel
from tests.kit.lab.lab import LabHost

TOOLS = {"modprobe": "kmod", "mount.nfs": "nfs-common"}
INIT = """\
#!/bin/sh
# Process 1 of the guest. Its writes go to a layer in memory, over the files of the machine.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C
mount -t proc proc /proc
mount -t tmpfs -o mode=755 tmpfs /mnt
mkdir /mnt/upper /mnt/work /mnt/root
insmod "{modules}/$(uname -r)/kernel/fs/overlayfs/overlay.ko"
mount -t overlay overlay -o lowerdir=/,upperdir=/mnt/upper,workdir=/mnt/work /mnt/root
cd /mnt/root
for place in proc sys dev run tmp jobs machine; do mkdir -p $place; done
mount -t proc proc proc
mount -t sysfs sys sys
mount -t devtmpfs dev dev
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=1777 tmpfs tmp
mount -t hostfs none jobs -o {jobs}
ln -sfn {modules} usr/lib/modules
: >etc/fstab
hostname {name}
ip link set lo up
ip address add {address}/24 dev vec0
ip link set vec0 up
pivot_root . machine # containers can not start below a mere chroot
exec chroot . /bin/sh -c '
  modprobe nfsv4
  while :; do
    for job in /jobs/*.job; do
      [ -e "$job" ] || continue
      name=${job%.job}
      sh "$job" <"$name.in" >"$name.out" 2>"$name.err"
      echo $? >"$name.ended"
      rm "$job"
      mv "$name.ended" "$name.code"
    done
    sleep 0.1
  done'
"""
HOST_INIT = """\
#!/bin/sh
ip address add {address}/24 dev vec0
ip link set vec0 up
ip route add default via {gateway}
{before_init}
exec /sbin/init
"""


class Network(Protocol):
    """The network of a lab of hosts, or of a Kubernetes lab."""

    @property
    def bridge(self) -> str:
        """The bridge device."""

    def address(self, number: int) -> str:
        """The address of a machine."""

    def port(self, number: int) -> str:
        """Its network interface on the bridge."""

    def hardware_address(self, number: int) -> str:
        """Its MAC address."""


def install_guest_tools() -> None:
    """Install the kernel and the NFS client, if they are missing.

    Raises:
        Unavailable: no guest can run here. Ubuntu, for example, has no package with the kernel.
    """
    if not Path("/dev/net/tun").exists():
        raise Unavailable("a guest with its own kernel needs /dev/net/tun")
    install_missing(TOOLS)
    guest_kernel()


def install_nfs_server() -> None:
    """Install NFS-Ganesha, if it is missing."""
    install_missing({"ganesha.nfsd": "nfs-ganesha-vfs"})


def _weigh_as_host(pid: int) -> None:
    """Give a guest the share of the processor that nine daemons get.

    Linux shares it between process sessions. Each server of another test has its own, but a whole guest has only one.
    """
    # The kernel may have no such groups, and a container may lack the right to raise a priority.
    with suppress(FileNotFoundError, PermissionError):
        Path(f"/proc/{pid}/autogroup").write_text("-10")


@contextmanager
def user_mode_linux(
    program: GuestKernel, home: Path, network: Network, number: int, words: str
) -> Iterator[subprocess.Popen[bytes]]:
    """Run a kernel with these words on its command line, connected to the lab's network as host `number`.

    It gets one CPU: each system call of a guest switches between two processes, which is slow across CPUs.
    """
    port, cpus = network.port(number), sorted(os.sched_getaffinity(0))
    run("ip", "tuntap", "add", port, "mode", "tap")
    run("ip", "link", "set", port, "master", network.bridge, "up")
    net = f"vec0:transport=tap,ifname={port},depth=64,gro=1,mac={network.hardware_address(number)}"
    words = f"umid={port} {net} {words} con=null con0=null,fd:1 console=tty0 quiet"
    with (home / "console.log").open("wb") as log:
        kernel = subprocess.Popen(
            ["taskset", "-c", str(cpus[number % len(cpus)]), *program.command, *words.split()],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
            env={**os.environ, "HOME": str(home), "TMPDIR": "/dev/shm"},
        )
    try:
        _weigh_as_host(kernel.pid)
        yield kernel
    finally:
        # The guest's processes are processes of this machine, in one session. If only the first one were killed, the
        # others would run on, as root and out of control.
        for ending in (signal.SIGSTOP, signal.SIGKILL):
            left = run("ps", "-s", str(kernel.pid), "-o", "pid=", check=False).stdout.split()
            run("kill", f"-{ending}", *sorted(left, key=lambda pid: pid == str(kernel.pid)), check=False)
        kernel.wait(30)
        run("ip", "link", "delete", port, check=False)


@contextmanager
def own_kernel(
    host: LabHost, *packages: str, before_init: str = "", kernel: GuestKernel | None = None
) -> Iterator[None]:
    """Install packages on a lab host, and boot a copy of its disk as a guest. Then only `host.ssh` reaches it.

    `before_init` are shell commands that the guest runs before it starts systemd.
    """
    install_guest_tools()
    kernel = kernel or guest_kernel()
    machine, disk = host.machine, host.machine.home / "disk.img"
    host.exec(f"apt-get update -q && apt-get install -qy --no-install-recommends {' '.join(packages)}", timeout=600)
    host.exec("systemctl disable lab-kernel.service lab-hugepages.path")
    init = HOST_INIT.format(address=host.address, gateway=machine.network.gateway, before_init=before_init)
    host.exec("cat >/init && chmod 755 /init", stdin=init)
    machine.kill()
    machine.mount()
    run("cp", "-aT", kernel.modules, machine.merged / "usr/lib/modules")
    run("mkfs.ext4", "-q", "-d", machine.merged, disk, "4G", timeout=300)
    words = f"mem={Guest.memory} ubd0={disk} root=/dev/ubda rw init=/init"
    with user_mode_linux(kernel, machine.home, machine.network, machine.number, words):
        wait_for(lambda: not host.ssh("true", check=False).returncode, 300, f"sshd; see {machine.home}/console.log", 1)
        yield


class Guest:
    """A guest in a lab's network. Use it as a context manager: at its end, nothing is left of it."""

    memory = "768M"
    program: GuestKernel | None = None

    def __init__(self, home: Path, network: Network, number: int, disk: Path | None = None) -> None:
        """`disk` is an image that the guest sees as /dev/ubda."""
        self.home, self.network, self.number, self.disk = home, network, number, disk
        self.address = network.address(number)
        self._names = map(str, itertools.count())
        self._kernel: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Guest:
        install_guest_tools()
        jobs, init = self.home / "jobs", self.home / "init"
        jobs.mkdir(parents=True)
        values = {"jobs": str(jobs), "name": f"h{self.number}", "address": self.address}
        program = self.program or guest_kernel()
        values["modules"] = str(program.modules)
        text = INIT
        for name, value in values.items():
            text = text.replace(f"{{{name}}}", value)
        init.write_text(text)
        init.chmod(0o755)
        words = f"mem={self.memory} root=/dev/root rootfstype=hostfs rootflags=/ ro init={init}" + (
            f" ubd0={self.disk}" if self.disk else ""
        )
        with ExitStack() as stack:
            stack.callback(shutil.rmtree, jobs)
            self._kernel = stack.enter_context(user_mode_linux(program, self.home, self.network, self.number, words))
            self.exec("true", timeout=120)
            self._end = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._end.close()

    def run(self, _: object, command: str, stdin: str, seconds: float) -> tuple[int, str, str]:
        """Run a command as root in the guest: its exit code and output."""
        name = self.home / "jobs" / next(self._names)
        Path(f"{name}.in").write_text(stdin, encoding="utf-8")
        Path(f"{name}.new").write_text(f"{command}\n", encoding="utf-8")
        Path(f"{name}.new").rename(f"{name}.job")

        def ended() -> bool:
            if self._kernel is None or self._kernel.poll() is not None:
                raise LabError(f"the guest ended: {(self.home / 'console.log').read_text(errors='replace')[-1500:]}")
            return Path(f"{name}.code").exists()

        wait_for(ended, seconds, f"the guest to run {command[:60]}")
        out, err = (Path(f"{name}.{kind}").read_text(errors="replace") for kind in ("out", "err"))
        return int(Path(f"{name}.code").read_text()), out, err

    def share(self, directory: Path) -> None:
        """Let the guest read a directory of this machine, even below /tmp, where it has its own files."""
        self.exec(f"mount --mkdir -t hostfs none {directory} -o ro,{directory}")

    def exec(self, command: str, timeout: float = 60) -> str:
        """The output of a command that must succeed. The timeout is in seconds."""
        code, out, err = self.run(None, command, "", timeout)
        if code:
            raise LabError(f"{command}: exit {code}: {err or out}")
        return out


class NfsServer:
    """NFS-Ganesha on this machine, which needs no kernel module. Exports a directory as ``/export``, with root_squash."""

    def __init__(self, home: Path, address: str) -> None:
        self.home, self.address, self.directory = home, address, home / "export"
        self._server: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> NfsServer:
        install_nfs_server()
        self.directory.mkdir(parents=True)
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Start the server, and wait until it listens."""
        Path("/run/ganesha").mkdir(exist_ok=True)
        Path("/var/lib/nfs/ganesha").mkdir(parents=True, exist_ok=True)
        (self.home / "ganesha.conf").write_text(f"""
NFS_CORE_PARAM {{ Protocols = 4; Bind_addr = {self.address}; Enable_NLM = false; Enable_RQUOTA = false; }}
NFSV4 {{ Graceless = true; Lease_Lifetime = 20; Only_Numeric_Owners = true; Minor_Versions = 1,2; }}
EXPORT {{
  Export_Id = 1; Path = {self.directory}; Pseudo = /export; Access_Type = RW; Squash = root_squash;
  SecType = sys; Protocols = 4; Transports = TCP; FSAL {{ Name = VFS; }}
}}
""")
        files = ["-f", "ganesha.conf", "-L", "ganesha.log", "-p", "ganesha.pid"]
        self._server = subprocess.Popen(["ganesha.nfsd", "-F", *files], cwd=self.home, stdin=subprocess.DEVNULL)
        listening = ["ss", "-Hltn", "src", f"{self.address}:2049"]
        wait_for(lambda: "LISTEN" in run(*listening).stdout, 60, "the NFS server")

    def stop(self) -> None:
        """Kill the server. Its clients wait until it starts again."""
        if self._server is not None:
            self._server.kill()
            self._server.wait()
            self._server = None
