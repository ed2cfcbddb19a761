"""The blueprint of a host: the packages, files, services and kernel settings that it needs, as data.

pyinfra and Ansible apply the same value. A host has one blueprint, however many servers run on it. What belongs to a
single process is an `Instance`.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from posixpath import normpath

from shardwright.model.endpoint import Endpoint
from shardwright.model.process import SERVER, Needs, Reloads, beside
from shardwright.model.rule_need import RuleNeed
from shardwright.model.seat import Seat
from shardwright.model.server_modules import Module
from shardwright.platforms.hosts.firewall.rules import Rules
from shardwright.spec.model import ServiceManager
from shardwright.spec.model.listeners import Listener
from shardwright.spec.model.repository import Repository


@dataclass(frozen=True, slots=True)
class PackageSource:
    """The engine comes from the host's package repositories.

    `packages` has the names of the packages by OS family (``debian``, ``el``, ``alpine``).
    """

    packages: tuple[tuple[str, tuple[str, ...]], ...]
    suite: str | None = None
    repository: Repository | None = None


@dataclass(frozen=True, slots=True)
class BundleSource:
    """The engine comes from an archive on the control machine.

    `target` is the directory on the host to unpack it in; `current` is the symbolic link to that directory.
    `version` is that of its server. `is_default`: it comes with shardwright, and `cluster.yml` names no archive.
    """

    archive: str
    sha256: str
    target: str
    current: str
    install_script: str
    version: str = ""
    is_default: bool = False


@dataclass(frozen=True, slots=True)
class ProgramSource:
    """The user puts the engine on the hosts. A deploy never installs, changes or removes it."""


@dataclass(frozen=True, slots=True)
class EngineInstall:
    """The engine to install, and its source.

    `server` is the path of the binary that the services start, `versions` a version range as text. `masked_units` are
    the services of the distribution, which must not run next to ours. `notify` says whether the server tells systemd
    when it is ready (it is built with libsystemd).
    """

    product: str
    versions: str
    source: PackageSource | BundleSource | ProgramSource
    server: str
    masked_units: tuple[str, ...] = ()
    notify: bool = True


@dataclass(frozen=True, slots=True)
class User:
    """A system user and a group of the same name, without a login shell or home directory.

    Without `id`, the host chooses one.
    """

    name: str
    id: int | None = None


@dataclass(frozen=True, slots=True)
class Directory:
    """A directory. `mode` is octal digits such as ``0750``. If `owner` and `group` are empty, they stay as they are."""

    path: str
    owner: str
    group: str
    mode: str


@dataclass(frozen=True, slots=True)
class File:
    """A file with its complete text. The content of a `secret` file never appears in a diff or log.

    If `owner` and `group` are empty, the file belongs to the user who runs the deploy. If it is `kept`, the text on the
    host is as good as `content`, and stays.
    """

    path: str
    content: str = field(repr=False)
    owner: str
    group: str
    mode: str
    secret: bool = False
    kept: bool = False


@dataclass(frozen=True, slots=True)
class NamedPath:
    """A file that the server on `port` writes outside our directories. `setting` is ``logfile`` or ``unixsocket``."""

    port: int
    setting: str
    path: str

    @property
    def directory(self) -> str:
        """It may be another program's, too."""
        return self.path.rpartition("/")[0]


@dataclass(frozen=True, slots=True)
class Mount:
    """A file system to mount: the first four fields of its line in fstab.

    If it is not `needed`, because it is only for backups, servers start without it. `hint` says what to do if an NFS server
    refuses it.
    """

    source: str
    target: str
    fstype: str
    options: str
    needed: bool = True
    hint: str = field(default="", compare=False, repr=False)

    @property
    def is_nfs(self) -> bool:
        """Whether `source` is an export of an NFS server."""
        return self.fstype.startswith("nfs")

    @property
    def server(self) -> str:
        """The name or address of that server."""
        return self.source.partition(":/")[0].strip("[]")

    @property
    def export(self) -> str:
        """The directory on that server."""
        return normpath(f"/{self.source.partition(':/')[2]}")


@dataclass(frozen=True, slots=True)
class KernelSetting:
    """A kernel setting: a path under /proc or /sys, and the text that it must read back.

    For transparent huge pages that text is the selected word. With `at_least`, a higher number on the host stays.
    """

    name: str
    path: str
    value: str
    at_least: bool = False


@dataclass(frozen=True, slots=True)
class Instance:
    """One process on the host: its paths, ports and service. `process` is its name on its seat, such as ``server``.

    Attributes:
        service: name of the systemd unit (``shardwright-<cluster>@<port>.service``), of the OpenRC service, or for the
            direct manager.
        config: written by a deploy; the server only reads it. The server itself writes `nodes.conf` in `data`.
        log: empty if the journal has the log.
        started: a file that exists while the server runs. It has the sha256 (hex) of the configuration that the server
            started with.
        clients: all ports for clients; empty if the port of `endpoint` is the only one.
        reloads: None if only a restart gives it a new configuration.
        socket: the path of its Unix socket; empty if it has none.
        logfile: where a server writes its own lines instead, if `settings` says so.
        may_be_spare: see `Needs.has_spares`.
    """

    seat: Seat
    endpoint: Endpoint
    service: str
    config: str
    data: str
    pidfile: str
    log: str
    started: str = ""
    process: str = SERVER
    clients: tuple[int, ...] = ()
    reloads: Reloads | None = None
    socket: str = ""
    logfile: str = ""
    may_be_spare: bool = False

    @property
    def name(self) -> str:
        """Host and port. For a server this is the name of its seat."""
        return f"{self.seat.host}:{self.endpoint.port}"

    @property
    def spoken_to(self) -> Seat:
        """The seat under which plans and reports list the process."""
        return self.seat if self.process == SERVER else beside(self.seat, self.process)

    @property
    def ports(self) -> tuple[int, ...]:
        """All ports that it listens on. Only servers have a bus port."""
        return tuple(filter(None, (*self.client_ports, self.endpoint.bus_port)))

    @property
    def client_ports(self) -> tuple[int, ...]:
        """The ports for clients. The process is ready when it listens on the first one."""
        return self.clients or (self.endpoint.port,)


@dataclass(frozen=True, slots=True)
class Blueprint:
    """Everything that one host needs, in the order in which a deploy sets it up.

    Attributes:
        sidecars: the processes that only accompany the servers, such as exporters.
        programs: paths of the programs that the sidecars need.
        modules: the modules that the servers load.
        rule_needs: see `Security.needs`.
        dh_parameters: see `ClusterSpec.dh_parameters`.
        guard: path of the guard script. After the files are written and before the servers start, run ``guard adopt
            PORT...``: it marks new data directories, and fails if the data of a marked one is gone.
        control: script of the direct manager (``control start|stop|status|restart PORT...|all``); empty with systemd
            and OpenRC.
        ca: file of the CAs that the servers trust; empty without TLS.
        layout: fields of `cluster.yml` that can't change while a server runs, with their values.
        firewall: who may reach the ports; None if the host gets no rules.
        unfiltered: why the host can't have the default rules, so that its cluster bus is open; otherwise empty.
        linked_hosts: with `firewall`, name and addresses of each host whose servers connect to this one.
        listeners: the addresses on which servers and Sentinels listen; see `Listeners.on`.
        socket_group: the group of the servers' Unix sockets; empty for that of `user`.
        announce: the address by which others know the host, if it is behind NAT. Instances have its own address.
        needs: what the servers need, also if this host has none.
        needs_watcher: see `ClusterSpec.needs_watcher`.
        paths_script: prepares `named_paths` before each start. It exists only if there are any.
    """

    cluster: str
    host: str
    manager: ServiceManager
    engine: EngineInstall
    user: User | None
    kernel: tuple[KernelSetting, ...]
    mounts: tuple[Mount, ...]
    directories: tuple[Directory, ...]
    files: tuple[File, ...]
    instances: tuple[Instance, ...]
    sidecars: tuple[Instance, ...] = ()
    programs: tuple[str, ...] = ()
    guard: str = ""
    control: str = ""
    ca: str = ""
    layout: tuple[tuple[str, str], ...] = ()
    firewall: Rules | None = None
    unfiltered: str = ""
    linked_hosts: tuple[tuple[str, tuple[str, ...]], ...] = ()
    modules: tuple[Module, ...] = ()
    rule_needs: tuple[RuleNeed, ...] = ()
    dh_parameters: str = ""
    listeners: tuple[Listener, ...] = ()
    socket_group: str = ""
    announce: str = ""
    needs: Needs = field(default_factory=Needs)
    needs_watcher: bool = False
    named_paths: tuple[NamedPath, ...] = ()
    paths_script: str = ""

    @property
    def log_rotation(self) -> str:
        """The path of our rules for the logs among `named_paths`."""
        return f"/etc/logrotate.d/shardwright-{self.cluster}_logfile"

    @property
    def optional_files(self) -> tuple[str, ...]:
        """Files that an earlier deploy may have written, and that go when they are not wanted."""
        # Up to 0.5.0, kernel settings were in a file that overrode some of the user's.
        of_root = (self.log_rotation, f"/etc/sysctl.d/60-shardwright-{self.cluster}.conf") if self.user else ()
        return tuple(filter(None, (self.paths_script, *of_root)))

    @property
    def encrypted(self) -> bool:
        """Whether the servers use TLS."""
        return bool(self.ca)

    @property
    def certificate(self) -> str:
        """The file of the host's certificate and key, with or without TLS: an earlier deploy may have left it."""
        return f"{self.instances[0].config.rpartition('/')[0]}/server.pem"

    @property
    def servers(self) -> tuple[Instance, ...]:
        """The instances that hold data: one for each seat."""
        return tuple(instance for instance in self.instances if instance.process == SERVER)

    def are_sidecars(self, instances: tuple[Instance, ...]) -> bool:
        """Whether `instances` are sidecars. They are never mixed with others."""
        return instances[0] in self.sidecars
