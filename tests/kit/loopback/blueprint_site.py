"""Writes the directories and files of a blueprint to this machine, as a deploy does, and starts the server."""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.specs import BUNDLE, local

from shardwright.app.environment import topology_of
from shardwright.model.secret import Secret
from shardwright.modes.cluster.processes import processes
from shardwright.platforms.hosts.blueprint.build import blueprint
from shardwright.platforms.hosts.blueprint.host_blueprints import engine_install
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.spec.model import ClusterSpec, Paths, Persistence, Security


def connect(host: str, port: int, password: str | None = None) -> redis.Redis:
    """A client that does not retry. By default, redis-py retries refused connections for seconds."""
    return redis.Redis(host, port, password=password, socket_timeout=10, retry=Retry(NoBackoff(), 0))


@dataclass
class Site:
    """The files of one host, below `root`. To change them, change `spec` and call `write` again."""

    root: Path
    spec: ClusterSpec
    shell: tuple[str, ...] = ()
    env: dict[str, str] = field(default_factory=dict)

    @property
    def blueprint(self) -> Blueprint:
        spec = self.spec
        return blueprint(spec, processes(spec, topology_of(spec)), spec.hosts[0].name, engine_install(spec, BUNDLE))

    def instance(self, number: int = 0) -> Instance:
        return self.blueprint.instances[number]

    def write(self) -> None:
        """Write all directories and files, with their owners and modes."""
        found = self.blueprint
        for d in found.directories:
            Path(d.path).mkdir(parents=True, exist_ok=True)
            self._own(d.path, d.owner, d.group, d.mode)
        for f in found.files:
            if not f.path.startswith("/etc/"):
                Path(f.path).write_text(f.content, "utf-8")
                self._own(f.path, f.owner, f.group, f.mode)
        current = Path(found.engine.server).parents[1]
        if not current.exists():
            current.parent.mkdir(parents=True, exist_ok=True)
            current.symlink_to(bundled_binary().parents[1])

    def _own(self, path: str, owner: str, group: str, mode: str) -> None:
        if owner:
            shutil.chown(path, owner, group)
        os.chmod(path, int(mode, 8))

    def guard(self, *words: str) -> subprocess.CompletedProcess[str]:
        return self._run(self.blueprint.guard, *words)

    def control(self, *words: str, **env: str) -> subprocess.CompletedProcess[str]:
        return self._run(self.blueprint.control, *words, **env)

    def _run(self, *words: str, **env: str) -> subprocess.CompletedProcess[str]:
        merged = {**os.environ, **self.env, **env}
        return subprocess.run(
            [*self.shell, *words], capture_output=True, text=True, timeout=60, env=merged, check=False
        )

    def client(self, number: int = 0) -> redis.Redis:
        secret = self.spec.security.password
        where = self.instance(number).endpoint
        return connect(where.host, where.port, secret.reveal() if secret else None)

    def pid(self, number: int = 0) -> int:
        return int(self.client(number).info("server")["process_id"])

    def keep(self, *, aof: bool, save: tuple[tuple[int, int], ...] = ((3600, 1),), fsync: str = "everysec") -> None:
        """Write files with other persistence settings, without the care that a deploy takes."""
        self.spec = replace(self.spec, persistence=Persistence(aof=aof, fsync=fsync, save=save))
        self.write()


def site(root: Path, first_port: int, password: str | None = "a password", count: int = 6) -> Site:
    """A host like `local`, with its files below `root`."""
    spec = local()
    host = replace(spec.hosts[0], ports=tuple(range(first_port, first_port + count)))
    paths = Paths(*(PurePosixPath(root / name) for name in ("prefix", "etc", "data", "run", "log")))
    security = Security(Secret(password) if password is not None else None)
    return Site(root, replace(spec, hosts=(host,), paths=paths, security=security))


def hash_without_passwords(config: str) -> str:
    """The hash of a configuration, without the lines that are changed live on running servers."""
    lines = [
        x
        for x in config.splitlines(keepends=True)
        if x.split(" ")[0] not in ("requirepass", "masterauth", "user", "protected-mode")
    ]
    return hashlib.sha256("".join(lines).encode()).hexdigest()
