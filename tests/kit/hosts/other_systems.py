"""Lab hosts that pose as other systems, with the signed repositories that these have, and a cluster on them."""

from __future__ import annotations

import hashlib
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.kit.engines.debian_archive import Archive
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.added_layers import STAND_IN
from tests.kit.lab.common import run
from tests.kit.lab.rpms import RpmRepository, add_repository, served
from tests.kit.lab.stand_in import pose, unpacked
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import Result

SECONDS = 900
"""The limit of one run: dnf is slow on a busy machine."""
SPEC = """\
name: trial
engine: {engine}
shards: 3
replicas: {replicas}
spread: {spread}
ssh: {{user: deploy, key: {key}, known_hosts: {known_hosts}}}
hosts:
{hosts}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""


class Fleet(Played):
    """Three shards on hosts of other systems; with three hosts, each has a replica.

    The hosts' only repository is `rpms` or `debs`. Both are empty at first.
    """

    def __init__(self, directory: Path, hosts: list[LabHost], rpms: RpmRepository, debs: Archive) -> None:
        super().__init__(directory, "")
        self.hosts, self.rpms, self.debs = hosts, rpms, debs
        self._entries: list[str] = []

    def run(self, script: str = "cluster", *options: str, timeout: float = SECONDS) -> Result:
        """See `Environment.run`."""
        return super().run(script, *options, timeout=timeout)

    def shardwright(self, *words: str, timeout: float = SECONDS) -> Result:
        """See `Environment.shardwright`."""
        return super().shardwright(*words, timeout=timeout)

    def want(self, engine: str) -> None:
        """Write a `cluster.yml` with this engine."""
        alone, first = len(self.hosts) == 1, self.hosts[0]
        rows = [f"  - {{name: {h.name}, address: {h.address}, instances: {3 if alone else 2}}}" for h in self.hosts]
        shape = {"replicas": 0, "spread": "none"} if alone else {"replicas": 1, "spread": "host"}
        login = {"key": first.ssh_key, "known_hosts": first.known_hosts}
        self.write(SPEC.format(engine=engine, hosts="\n".join(rows), **shape, **login))

    def publish_debs(self, version: str) -> None:
        """Add Debian's packages of Redis 7.0 to `debs`, with their scripts and units, as this version of Ubuntu's."""
        for name in ("redis-server", "redis-tools"):
            with tempfile.TemporaryDirectory() as work:
                tree, deb = Path(work, name), self.debs.root / f"{name}_{version}.deb"
                unpacked(name, tree, version)
                control = tree / "DEBIAN/control"
                fields = re.sub(r"5:7\.0\.\d+-[^\s)]+", f"5:{version}-1ubuntu1", control.read_text())
                control.write_text(fields)
                run("dpkg-deb", "-Znone", "--build", tree, deb)
            digest = hashlib.sha256(deb.read_bytes()).hexdigest()
            self._entries.append(f"{fields}Filename: {deb.name}\nSize: {deb.stat().st_size}\nSHA256: {digest}\n")
        shutil.rmtree(self.debs.root / "dists", ignore_errors=True)
        self.debs.publish("ubuntu", self._entries)


@contextmanager
def fleet(lab: Lab, directory: Path, *systems: str, suite: str = STAND_IN) -> Iterator[Fleet]:
    """One fresh host for each of these systems. Their lists of packages are empty, as in a cloud's image."""
    hosts, mirror = lab.fresh(len(systems), suite), directory / "mirror"
    rpms = RpmRepository(mirror / "rpms")
    (mirror / "debs").mkdir()
    with tempfile.TemporaryDirectory(dir="/tmp") as gnupg, served(mirror, hosts[0]) as url:
        try:
            debs = Archive(mirror / "debs", gnupg)
            for host, system in zip(hosts, systems, strict=True):
                pose(host, system)
                if system.startswith("ubuntu"):
                    shutil.copy(debs.keyring, host.machine.merged / "usr/share/keyrings/ubuntu.gpg")
                    source = f"deb [signed-by=/usr/share/keyrings/ubuntu.gpg] {url}/debs ubuntu main\n"
                    host.exec("cat >/etc/apt/sources.list", stdin=source)
                else:
                    add_repository(host, "appstream", f"{url}/rpms")
            yield Fleet(directory / "project", hosts, rpms, debs)
        finally:
            run("gpgconf", "--homedir", gnupg, "--kill", "all")
