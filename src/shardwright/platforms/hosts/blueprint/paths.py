"""The paths of one cluster on its hosts. No other module builds them.

Every path contains the cluster's name, so that several clusters can share a host.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import PurePosixPath

from shardwright.spec.model import ClusterSpec, Paths

KEY_RECORD = "key-counts.json"
"""The file beside the configurations that says how many keys each shard held at the last deploy."""
DATA_NOTE = "data-left-in"
"""The file in which a removal lists the directories where data stays, one a line, unless that is the default."""


def default_data(config: str) -> str:
    """The directory for a cluster's data without `paths.data`, given that of its configurations; empty if unknown."""
    directory, defaults = PurePosixPath(config), Paths()
    if directory.parent == defaults.config:
        return str(defaults.data / directory.name)
    if directory.parent.name == "config":  # below `paths.base`
        return str(directory.parent.with_name("data") / directory.name)
    return ""


@dataclass(frozen=True, slots=True)
class HostPaths:
    """The directories of one cluster on its hosts."""

    prefix: PurePosixPath
    programs: PurePosixPath
    config: PurePosixPath
    data: PurePosixPath
    run: PurePosixPath
    log: PurePosixPath

    @classmethod
    def of(cls, spec: ClusterSpec) -> HostPaths:
        """The directories for `spec`."""
        paths, name = spec.paths, spec.name
        return cls(
            prefix=paths.prefix,
            programs=paths.prefix / name,
            config=paths.config / name,
            data=paths.data / name,
            run=paths.run / name,
            log=paths.log / name,
        )

    @classmethod
    def trust_of(cls, spec: ClusterSpec) -> str:
        """The directory of the certificates on each host; empty without TLS."""
        return str(cls.of(spec).config) if spec.tls is not None else ""

    @property
    def guard(self) -> str:
        """The guard: the script that refuses to start a server if it would lose data."""
        return str(self.programs / "shardwright-guard")

    @property
    def control(self) -> str:
        """The script of the direct manager."""
        return str(self.programs / "shardwright-service")

    def file_of(self, port: int, name: str) -> str:
        """A file of the process on `port`. `name` is the ending: ``conf`` for its configuration."""
        return str(self.config / f"{port}.{name}")

    @property
    def ca(self) -> str:
        """The certificates of the CAs that the servers trust."""
        return str(self.config / "ca.crt")

    def trusted(self, name: str) -> str:
        """A copy of `ca` for the servers' configuration. `name` is `Certificates.ca_name`."""
        return str(self.config / name)

    @property
    def certificate(self) -> str:
        """The certificate of the host's servers, with its key."""
        return str(self.config / "server.pem")

    def data_of(self, port: int) -> str:
        """The server's data directory."""
        return str(self.data / str(port))

    def run_of(self, port: int) -> str:
        """The directory of the running server's pidfile and configuration hash."""
        return str(self.run / str(port))

    def log_of(self, port: int) -> str:
        """The log of the process on `port`, if the journal doesn't have it."""
        return str(self.log / f"{port}.log")

    def all(self) -> tuple[PurePosixPath, ...]:
        """The top directories of the cluster; `programs` is below `prefix`."""
        return self.prefix, self.config, self.data, self.run, self.log
