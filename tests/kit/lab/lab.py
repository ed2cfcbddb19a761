"""The test lab: creates, resets, stops, starts and removes hosts, which have numbers.

Hosts keep running when the process that made them ends, and the next process finds them again. So if a test module
needs clean hosts, it calls `fresh`. That is as fast as a boot, because a reset only deletes the upper layer of an
overlay.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from tests.kit.lab.common import DEFAULT_LAB, TOOLS, LabError, cache_dir, locked, run, wait_for
from tests.kit.lab.faults import Faults
from tests.kit.lab.machine import Machine
from tests.kit.lab.network import Network, network_of
from tests.kit.lab.probes import unmet_need
from tests.kit.lab.root import ensure_layers, ssh_key

NAME_VARIABLE = "SHARDWRIGHT_LAB"
ZONES = ("a", "b", "c")
AT_ONCE = 4


@dataclass(frozen=True)
class LabHost:
    """A host of the lab, and how to reach it."""

    name: str
    address: str
    zone: str
    ssh_user: str
    ssh_key: Path
    known_hosts: Path
    machine: Machine = field(repr=False, compare=False)

    def exec(
        self, command: str | Sequence[str], check: bool = True, timeout: float = 120, stdin: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Run a command as root inside the host, without ssh or the network. The timeout is in seconds."""
        return self.machine.exec(command, check=check, timeout=timeout, stdin=stdin)

    def ssh(
        self, command: str, user: str | None = None, check: bool = True, timeout: float = 120
    ) -> subprocess.CompletedProcess[str]:
        """Run a command over ssh, with strict host key checking. The timeout is in seconds."""
        return run(*self.ssh_words(user), command, check=check, timeout=timeout)

    def ssh_words(self, user: str | None = None) -> list[str]:
        """The ssh command line that reaches this host."""
        options = {
            "IdentitiesOnly": "yes",
            "BatchMode": "yes",
            "StrictHostKeyChecking": "yes",
            "UserKnownHostsFile": str(self.known_hosts),
            "GlobalKnownHostsFile": "/dev/null",
            "ConnectTimeout": "10",
            "LogLevel": "ERROR",
        }
        flags = [word for name, value in options.items() for word in ("-o", f"{name}={value}")]
        return ["ssh", "-F", "none", "-i", str(self.ssh_key), *flags, f"{user or self.ssh_user}@{self.address}"]

    def facts(self) -> dict[str, str]:
        """The data of this host for an inventory."""
        return {
            "name": self.name,
            "address": self.address,
            "zone": self.zone,
            "ssh_user": self.ssh_user,
            "ssh_key": str(self.ssh_key),
            "known_hosts": str(self.known_hosts),
        }


class Lab:
    """A lab on this machine. There can be several with different names, each with its own network."""

    def __init__(self, name: str | None = None, say: Callable[[str], None] = lambda text: None) -> None:
        self.name = name or os.environ.get(NAME_VARIABLE) or DEFAULT_LAB
        self.home = cache_dir() / "labs" / self.name
        self._lock = cache_dir() / "labs" / f"{self.name}.lock"
        self._say = say
        self.faults = Faults(self)

    @classmethod
    def of_this_run(cls, purpose: str) -> Lab:
        """A lab whose name no other process has. Removes such labs of processes that were killed."""
        for lock in (cache_dir() / "labs").glob("run-*.lock"):
            owner = lock.name.split("-")[1]
            if not Path("/proc", owner).exists():
                cls(lock.stem).down()
                lock.unlink(missing_ok=True)
        return cls(f"run-{os.getpid()}-{purpose}")

    @staticmethod
    def available() -> str | None:
        """None if the lab can run here; otherwise the reason, for skipping a test."""
        need = unmet_need(TOOLS)
        return f"the test lab needs {need}" if need else None

    # --- hosts ---------------------------------------------------------------------------------

    def ensure(self, count: int = 6, suite: str = "bookworm") -> list[LabHost]:
        """Make sure that hosts h1 to h`count` run.

        Running hosts stay as they are; dead ones boot with their old disks.
        """
        with self._changing():
            layers = ensure_layers(suite, self._say).paths()
            self._network().up()
            self._each(range(1, count + 1), lambda number: self._ensure_one(number, suite, layers))
            self._write_known_hosts()
        return [self.host(number) for number in range(1, count + 1)]

    def fresh(self, count: int = 6, suite: str = "bookworm", file_system: str = "") -> list[LabHost]:
        """Start hosts h1 to h`count` as if newly installed. Stops all other hosts.

        With a `file_system`, ext4 or xfs, each gets a disk of its own, as `cut_power` needs it.
        """
        with self._changing():
            layers = ensure_layers(suite, self._say).paths()
            self._network().up()
            more = [number for number in self._numbers() if number > count]
            self._each(more, lambda number: self._machine(number).kill())
            self._each(range(1, count + 1), lambda number: self._create(number, suite, layers, file_system))
            self._write_known_hosts()
        return [self.host(number) for number in range(1, count + 1)]

    def reset(self, *hosts: LabHost | str, rekey: bool = False) -> None:
        """Reinstall hosts: delete their disks and boot them with a new machine-id.

        With `rekey`, they also get a new ssh host key. It is not in known_hosts until you call `trust`.
        """
        numbers = [self._number(host) for host in hosts]
        with self._changing():
            for number in numbers if rekey else []:
                self._host_key(number).unlink()

            def one(number: int) -> None:
                record = self._machine(number).record()
                self._create(number, record.suite, ensure_layers(record.suite, self._say).paths(), record.file_system)

            self._each(numbers, one)

    def trust(self) -> None:
        """Write the current host keys of all hosts to the lab's known_hosts."""
        with self._changing():
            self._write_known_hosts()

    def stop(self, *hosts: LabHost | str) -> None:
        """Simulate the loss of hosts.

        The network is cut first, so that they can't send anything while they are killed.
        """
        for host in hosts:
            self.faults.isolate(host)
            self._machine(self._number(host)).kill()

    def cut_power(self, *hosts: LabHost | str) -> None:
        """Cut the power of running hosts at the same moment. Unlike `stop`, this loses all that they have not synced."""
        numbers = [self._number(host) for host in hosts]
        disks = {number: self._machine(number).disk for number in numbers}
        if None in disks.values():
            raise LabError('a power cut needs hosts with disks of their own: use fresh(count, file_system="ext4")')

        def one(number: int) -> None:
            self._machine(number).kill()
            disks[number].recover()

        with self._changing():
            # Nobody may hear from a host whose disk has failed.
            network = self._network()
            run("ip", "-batch", "-", stdin="".join(f"link set {network.port(number)} down\n" for number in numbers))
            self._each(numbers, lambda number: disks[number].cut())
            self._each(numbers, one)

    def power_on(self, *hosts: LabHost | str) -> None:
        """Like `start`, but does not wait for the boot: its units may wait for other hosts, or fail."""
        with self._changing():
            self._each([self._number(host) for host in hosts], lambda number: self._machine(number).power_on())

    def start(self, *hosts: LabHost | str) -> None:
        """Boot stopped hosts with their old disks."""
        with self._changing():
            self._each([self._number(host) for host in hosts], lambda number: self._machine(number).boot())

    def restart(self, *hosts: LabHost | str) -> None:
        """Reboot hosts cleanly. This ends their network faults."""

        def one(number: int) -> None:
            self._machine(number).shutdown()
            self._machine(number).boot()

        with self._changing():
            self._each([self._number(host) for host in hosts], one)

    def down(self) -> None:
        """Stop every host and delete everything of this lab, except the cached root file systems."""
        with self._changing():
            if not (self.home / "network.json").exists():
                return
            self._each(self._numbers(), lambda number: self._machine(number).discard())
            self._network().down()
            shutil.rmtree(self.home)

    # --- looking -------------------------------------------------------------------------------

    @property
    def known_hosts(self) -> Path:
        """The known_hosts file with the keys of all hosts."""
        return self.home / "known_hosts"

    @property
    def hosts(self) -> list[LabHost]:
        """All hosts of the lab, running or not."""
        return [self.host(number) for number in self._numbers()]

    def host(self, which: int | str) -> LabHost:
        """A host by number or name."""
        number = self._number(which) if isinstance(which, str) else which
        zone = ZONES[(number - 1) % len(ZONES)]
        address = self._network().address(number)
        return LabHost(f"h{number}", address, zone, "deploy", ssh_key(), self.known_hosts, self._machine(number))

    # --- inside --------------------------------------------------------------------------------

    @contextmanager
    def _changing(self) -> Iterator[None]:
        with locked(self._lock):
            yield

    def _network(self) -> Network:
        return network_of(self.home)

    def _machine(self, number: int) -> Machine:
        return Machine(self.home / "hosts" / f"h{number}", self._network(), number)

    def _numbers(self) -> list[int]:
        return sorted(int(folder.name[1:]) for folder in (self.home / "hosts").glob("h*"))

    def _number(self, host: LabHost | str) -> int:
        name = host if isinstance(host, str) else host.name
        if not (name[:1] == "h" and name[1:].isdigit() and int(name[1:]) in self._numbers()):
            raise LabError(f"no host {name} in lab {self.name}; there are: {len(self._numbers())}")
        return int(name[1:])

    def _each(self, numbers: Iterable[int], action: Callable[[int], None]) -> None:
        with ThreadPoolExecutor(AT_ONCE) as pool:
            list(pool.map(action, numbers))

    def _ensure_one(self, number: int, suite: str, layers: list[str]) -> None:
        machine = self._machine(number)
        record = machine.record()
        if not record.booted or record.suite != suite:
            self._create(number, suite, layers)
        elif not machine.alive():
            machine.kill()
            machine.boot()

    def _create(self, number: int, suite: str, layers: list[str], file_system: str = "") -> None:
        machine = self._machine(number)
        machine.home.mkdir(parents=True, exist_ok=True)
        machine.discard(keep_key=True)
        machine.create(suite, layers, self._host_key(number), file_system)
        wait_for(lambda: _answers(machine), 30, f"sshd of {machine.name}")

    def _host_key(self, number: int) -> Path:
        key = self.home / "hosts" / f"h{number}" / "ssh_host_ed25519_key"
        if not key.exists():
            key.with_suffix(".pub").unlink(missing_ok=True)
            run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", key.parent.name, "-f", key)
        return key

    def _write_known_hosts(self) -> None:
        lines = []
        for number in self._numbers():
            kind, key, *_ = self._host_key(number).with_suffix(".pub").read_text().split()
            lines.append(f"h{number},{self._network().address(number)} {kind} {key}\n")
        draft = self.known_hosts.with_suffix(".new")
        draft.write_text("".join(lines))
        draft.rename(self.known_hosts)
        (self.home / "ssh_config").touch()  # inventories/lab connects only while this exists


def _answers(machine: Machine) -> bool:
    done = machine.exec(["ss", "-Hltn", "sport", "=", ":22"], check=False)
    return "LISTEN" in done.stdout
