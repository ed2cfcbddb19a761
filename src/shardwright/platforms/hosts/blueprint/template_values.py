"""The values that the files of a blueprint are rendered from."""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.model.process import Home, Needs, Process
from shardwright.platforms.hosts.blueprint.model import (
    EngineInstall,
    Instance,
)
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.spec.model import ClusterSpec, HostSpec, ServiceManager


@dataclass(frozen=True, slots=True)
class Running:
    """A process with its paths and ports on the host."""

    process: Process
    home: Home
    instance: Instance

    @property
    def port(self) -> int:
        """The port that the process listens on when it is ready. No other process on the host has the same one."""
        return self.instance.endpoint.port


@dataclass(frozen=True, slots=True)
class HostValues:
    """The values from which all files of one host are rendered.

    Attributes:
        spec: the spec, with a service manager other than `AUTO`.
        host: one of its hosts.
        engine: the engine that is installed there.
        paths: the paths of the cluster.
        user: the user that runs the servers; empty if nothing needs root.
        needs: what the servers need.
        sentinels: all Sentinels of the deployment, as ``address:port``.
        servers: all its servers, in the same form.
        selinux: whether the host has SELinux.
        user_namespaces: whether it allows them.
        version: see `Home.version`.
        lacked_rules: see `Home.lacked_rules`.
    """

    spec: ClusterSpec
    host: HostSpec
    engine: EngineInstall
    paths: HostPaths
    user: str
    needs: Needs
    sentinels: tuple[str, ...] = ()
    servers: tuple[str, ...] = ()
    selinux: bool = False
    user_namespaces: bool = True
    version: str = ""
    lacked_rules: frozenset[str] = frozenset()

    @property
    def manager(self) -> ServiceManager:
        """The service manager that starts the servers; never `AUTO`."""
        return self.spec.service_manager

    @property
    def notify(self) -> bool:
        """Whether the servers tell systemd that they are ready."""
        return self.manager is ServiceManager.SYSTEMD and self.engine.notify

    @property
    def layout(self) -> tuple[tuple[str, str], ...]:
        """See `Blueprint.layout`."""
        return (
            ("mode", self.spec.mode.value),
            ("service_manager", self.manager.value),
            ("paths.config", str(self.spec.paths.config)),
            ("paths.run", str(self.spec.paths.run)),
        )
