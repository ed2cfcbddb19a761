"""The deployment tools to compare: shardwright with pyinfra, its Ansible roles, and a common Redis playbook.

Each has its own inventory of the same lab hosts and runs like a user would run it. Afterwards, the servers are asked
directly whether the tool did its job.

Ansible always starts without existing ssh connections, like in a CI job. A separate case measures how much time
existing ones save.
"""

from __future__ import annotations

import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from benchmarks.common import ROOT, BenchmarkError, Ran, run
from tests.kit.lab import LabHost

PASSWORD = "a-password-for-the-benchmark-only-0123456789"
PORT = 6379
FILES = Path(__file__).resolve().parent / "playbook"
INVENTORY = "from shardwright.inventory import load_inventory\n\nglobals().update(load_inventory(__file__))\n"
SPEC = """\
name: {name}
engine: {engine}
shards: {shards}
replicas: 1
spread: zone
ssh: {{user: deploy, key: {key}, known_hosts: {known_hosts}}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
hosts:
"""
KEPT = ("PATH", "HOME", "USER", "LANG", "TMPDIR", "XDG_CACHE_HOME")


def environment(**more: str) -> dict[str, str]:
    """The environment variables for a measured command: some of ours, and `more`."""
    return {name: value for name, value in os.environ.items() if name in KEPT} | more


def plain_inventory(hosts: Sequence[LabHost]) -> str:
    """An inventory for pyinfra that does not import shardwright."""
    data = {
        "ssh_user": hosts[0].ssh_user,
        "ssh_key": str(hosts[0].ssh_key),
        "ssh_known_hosts_file": str(hosts[0].known_hosts),
    }
    return f"hosts = {[(h.address, data) for h in hosts]!r}\n"


class Shardwright:
    """Deploys by shardwright with pyinfra. This installs and starts the servers, forms the cluster and verifies it.

    Args:
        directory: for the environment.
        hosts: each gets one server.
    """

    name, engine, port = "bench", '{product: redis, version: "7.0"}', PORT

    def __init__(self, directory: Path, hosts: Sequence[LabHost]) -> None:
        self.hosts = hosts
        self._directory = directory
        directory.mkdir(parents=True, exist_ok=True)
        ssh = {"key": hosts[0].ssh_key, "known_hosts": hosts[0].known_hosts}
        head = SPEC.format(name=self.name, engine=self.engine, shards=len(hosts) // 2, **ssh)
        rows = "".join(
            f"  - {{name: {h.name}, address: {h.address}, zone: {h.zone}, ports: [{self.port}]}}\n" for h in hosts
        )
        (directory / "cluster.yml").write_text(head + rows, encoding="utf-8")
        (directory / "inventory.py").write_text(INVENTORY, encoding="utf-8")
        (directory / "plain.py").write_text(plain_inventory(hosts), encoding="utf-8")

    def deploy(self) -> Ran:
        """A complete deploy, as in the README."""
        return self._pyinfra(self._directory / "inventory.py", ROOT / "deploy" / "cluster.py")

    def packages(self) -> Ran:
        """What apt alone takes: pyinfra installs the server's packages on every host, and nothing else."""
        install = "apt-get -q -y install --no-install-recommends redis-server redis-tools"
        return self._pyinfra(
            self._directory / "plain.py", "exec", "--sudo", "--", f"DEBIAN_FRONTEND=noninteractive {install}"
        )

    def _pyinfra(self, *words: str | Path) -> Ran:
        program = Path(sys.executable).with_name("pyinfra")
        ended = run([program, "-y", *words], env=environment(SHARDWRIGHT_PASSWORD=PASSWORD), cwd=self._directory)
        if ended.code:
            raise BenchmarkError(f"pyinfra: exit {ended.code}\n{ended.text[-3000:]}")
        return ended

    def check(self, ended: Ran, *, changed: bool) -> None:
        """Check that every server sees the whole cluster, and that the run made changes only if `changed`.

        Raises:
            BenchmarkError: one of the two is wrong.
        """
        if changed == ("nothing was changed" in ended.text):
            raise BenchmarkError(f"a run that should {'' if changed else 'not '}change anything:\n{ended.text[-3000:]}")
        wanted = {"cluster_state": "ok", "cluster_slots_ok": "16384", "cluster_known_nodes": str(len(self.hosts))}
        for host in self.hosts:
            seen = info(host, "CLUSTER INFO", self.port)
            if any(seen.get(name) != value for name, value in wanted.items()):
                raise BenchmarkError(f"{host.name}: wanted {wanted}, found {seen}")


class Bundled(Shardwright):
    """Deploys a second cluster to the same hosts, with the bundled engine."""

    name, engine, port = "bench-bundled", "bundled", PORT + 1


class Roles(Shardwright):
    """Deploys by shardwright's Ansible roles, with the ansible.cfg of this repository.

    They don't keep ssh connections between runs.
    """

    def deploy(self) -> Ran:
        """A complete deploy, as in docs/hosts/ansible.md."""
        connections = Path(tempfile.mkdtemp(prefix="swr-"))
        env = environment(
            LC_ALL="C.UTF-8",
            SHARDWRIGHT_PASSWORD=PASSWORD,
            ANSIBLE_CONFIG=str(ROOT / "ansible.cfg"),
            ANSIBLE_HOME=str(self._directory / "home"),
            ANSIBLE_SSH_CONTROL_PATH_DIR=str(connections),
        )
        program = Path(sys.executable).with_name("ansible-playbook")
        try:
            spec = self._directory / "cluster.yml"
            ended = run([program, "-i", spec, "shardwright.deploy.site"], env=env, cwd=self._directory)
        finally:
            hang_up(connections)
        if ended.code:
            raise BenchmarkError(f"ansible-playbook: exit {ended.code}\n{ended.text[-3000:]}")
        return ended


class Ansible:
    """The ansible-core of this virtual environment, with a common Redis playbook."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._programs = Path(sys.executable).parent
        self._kept: Path | None = None
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "ansible.cfg").write_text("[defaults]\n", encoding="utf-8")

    def version(self) -> str:
        """The first line of ``ansible --version``. This also fills Python's caches before the first measurement."""
        return run_or_raise(self._programs / "ansible", "--version").text.splitlines()[0]

    def aim(self, hosts: Sequence[LabHost]) -> None:
        """Use these hosts for the next runs."""
        self.hosts = hosts
        options = "-o IdentitiesOnly=yes -o StrictHostKeyChecking=yes -o GlobalKnownHostsFile=/dev/null"
        common = {
            "ansible_user": hosts[0].ssh_user,
            "ansible_ssh_private_key_file": str(hosts[0].ssh_key),
            "ansible_ssh_common_args": f"'{options} -o UserKnownHostsFile={hosts[0].known_hosts}'",
            "password": PASSWORD,
        }
        rows = [f"{h.name} ansible_host={h.address} address={h.address}" for h in hosts]
        rows += ["", "[all:vars]", *(f"{name}={value}" for name, value in common.items())]
        (self._directory / "hosts").write_text("\n".join(rows) + "\n", encoding="utf-8")

    def deploy(self, *, tuned: bool = False, keep: bool = False) -> Ran:
        """Run the playbook.

        Args:
            tuned: use pipelining and one fork per host, instead of the defaults.
            keep: use the ssh connections of the previous run with `keep`, and keep them open for the next one.
        """
        kept, self._kept = self._kept, None
        connections = kept or Path(tempfile.mkdtemp(prefix="swb-"))
        more = {"ANSIBLE_PIPELINING": "1", "ANSIBLE_FORKS": str(len(self.hosts))} if tuned else {}
        env = environment(
            LC_ALL="C.UTF-8",
            ANSIBLE_CONFIG=str(self._directory / "ansible.cfg"),
            ANSIBLE_HOME=str(self._directory / "home"),
            ANSIBLE_SSH_CONTROL_PATH_DIR=str(connections),
            **more,
        )
        words: list[str | Path] = [
            self._programs / "ansible-playbook",
            "-i",
            self._directory / "hosts",
            FILES / "playbook.yml",
        ]
        try:
            ended = run(words, env=env, cwd=self._directory)
        finally:
            if keep:
                self._kept = connections
            else:
                hang_up(connections)
        if ended.code:
            raise BenchmarkError(f"ansible-playbook: exit {ended.code}\n{ended.text[-3000:]}")
        return ended

    def forget(self) -> None:
        """Close the ssh connections that were kept."""
        if self._kept is not None:
            hang_up(self._kept)
            self._kept = None

    def check(self, ended: Ran, *, changed: bool) -> None:
        """Check that every server answers as a cluster node, and that the run made changes only if `changed`.

        Raises:
            BenchmarkError: one of the two is wrong.
        """
        counts = [int(n) for n in re.findall(r"\bchanged=(\d+)", ended.text)]
        if len(counts) != len(self.hosts) or any((n > 0) != changed for n in counts):
            raise BenchmarkError(f"wanted {'changes' if changed else 'no change'}:\n{ended.text[-3000:]}")
        for host in self.hosts:
            if info(host, "INFO cluster").get("cluster_enabled") != "1":
                raise BenchmarkError(f"{host.name}: its Redis does not answer as a cluster node")


def run_or_raise(*words: str | Path) -> Ran:
    """Run a command. Raises an error if it fails."""
    ended = run(words)
    if ended.code:
        raise BenchmarkError(f"{words[0]}: exit {ended.code}: {ended.text[-1000:]}")
    return ended


def hang_up(directory: Path) -> None:
    """Close the ssh connections whose sockets are in `directory`, and delete it."""
    for path in directory.iterdir():
        subprocess.run(["ssh", "-o", f"ControlPath={path}", "-O", "exit", "any"], capture_output=True, check=False)
    shutil.rmtree(directory, ignore_errors=True)


def info(host: LabHost, command: str, port: int = PORT) -> dict[str, str]:
    """Send a command to a server over a plain socket. Returns the ``name:value`` lines of the answer."""
    with socket.create_connection((host.address, port), 10) as stream:
        stream.sendall(f"AUTH {PASSWORD}\r\n{command}\r\nQUIT\r\n".encode())
        text = b"".join(iter(lambda: stream.recv(65536), b"")).decode()
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)
