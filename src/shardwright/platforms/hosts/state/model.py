"""The state of one host: `HostState` and its parts. `parse_host_state` parses it from the output of `gather.sh`.

Pure. It doesn't depend on pyinfra or on the blueprint.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from shardwright.engines import Version, identify_binary
from shardwright.errors import ObservationError, SpecError
from shardwright.model.signing_keys import SigningKeys
from shardwright.platforms.guard_header import GuardHeader
from shardwright.platforms.hosts.firewall.state import FirewallState
from shardwright.spec.model import ServiceManager


@dataclass(frozen=True, slots=True)
class PathState:
    """One path.

    `kind` is ``absent``, ``file``, ``directory``, ``link`` or ``other``; `mode` is octal digits without a leading zero.
    """

    kind: str = "absent"
    mode: str = ""
    owner: str = ""
    group: str = ""
    sha256: str = ""


@dataclass(frozen=True, slots=True)
class NamedPathState:
    """A log file or socket that `settings` names.

    Attributes:
        need: the answer of `path_need` in `named_paths.sh`; ``nothing`` if its server can write it.
        rotated_by: a file of logrotate, other than ours, that covers it.
        directory: the one that holds it.
        log: the file itself, if it is a log.
        is_recreated: whether `rotated_by` leaves a file in its place. Otherwise the server creates the next one.
        directory_gid: the number of the directory's group.
    """

    need: str = ""
    rotated_by: str = ""
    directory: PathState = field(default_factory=PathState)
    log: PathState = field(default_factory=PathState)
    is_recreated: bool = True
    directory_gid: str = ""


@dataclass(frozen=True, slots=True)
class SocketDenial:
    """A `permission` that SELinux denies the domain `client` at our Unix socket, and allows at the distribution's.

    Attributes:
        target: the domain of our server, or the type of the socket's file.
        kind: the class of that target, in SELinux's words.
        is_loss: whether a server that allows it listens on `path` now.
    """

    path: str
    client: str
    target: str
    kind: str
    permission: str
    is_loss: bool


@dataclass(frozen=True, slots=True)
class OldSocket:
    """The Unix socket of a server that no deploy has started.

    Attributes:
        file: its mode, owner and group.
        server_group: the group that its server runs as.
        users: (name, groups) of its owner, and of the accounts that have its group.
    """

    file: PathState
    server_group: str = ""
    users: tuple[tuple[str, tuple[str, ...]], ...] = ()


@dataclass(frozen=True, slots=True)
class UnitState:
    """One systemd or OpenRC service.

    `active`, `enabled` and `result` are the words of the service manager, or empty. `result` says how the service last
    ended; it is ``success`` while the service runs.
    `files` are the unit file and its drop-ins, as systemd has loaded them. `words` are the last log lines of a service
    that failed.
    """

    load: str = ""
    active: str = ""
    enabled: str = ""
    pid: int = 0
    restarts: int = 0
    needs_reload: bool = False
    result: str = ""
    files: tuple[str, ...] = ()
    words: str = ""


@dataclass(frozen=True, slots=True)
class ProcessState:
    """A process: the name of its program, its working directory and its binary.

    `version` is the output of the binary's `--version`, if it is a server. `mark` is the text that the guard wrote into
    the working directory: ``shardwright CLUSTER HOST PORT``.
    """

    pid: int
    program: str
    directory: str
    binary: str
    version: str = ""
    mark: str = ""


@dataclass(frozen=True, slots=True)
class Origin:
    """What runs a server that no deploy has started.

    Attributes:
        unit: the systemd service or scope that contains the process; empty if there is none.
        names: all names of that unit.
        main_pid: its main process; 0 if it has none.
        source: the script from which systemd has made the unit; empty if it has a unit file.
        alone: whether the unit has no other processes than the server, its parent and its children.
        parent_pid, parent: the ID and the name of the parent process.
        contained: whether the server runs in a container.
        disk: the mount point of its data directory; empty if it is not known.
    """

    unit: str = ""
    names: tuple[str, ...] = ()
    main_pid: int = 0
    source: str = ""
    alone: bool = True
    parent_pid: int = 1
    parent: str = ""
    contained: bool = False
    disk: str = ""


@dataclass(frozen=True, slots=True)
class Starter:
    """Something on a host that runs nothing now, and can start a server which is not ours.

    Attributes:
        name: a systemd service, or the path of a file such as a crontab.
        ports: the client ports of the servers that it starts.
        is_unit: whether it is a service. Scripts in /etc/init.d are.
        names: all names of that service.
        servers: how many servers it starts.
    """

    name: str
    ports: frozenset[int]
    is_unit: bool = True
    names: tuple[str, ...] = ()
    servers: int = 1


@dataclass(frozen=True, slots=True)
class DataState:
    """The relevant files in the data directory of an instance. Sizes are in bytes, and None if the file doesn't exist.

    `real` is the path of the directory without symbolic links; it is empty if there is no directory.
    `mark` is the text with which the guard marked the directory for one server.
    `written` is the start of the snapshot as text, if the server does not run.
    `alone` says that the server does not run, and that its `nodes.conf` lists no slots and no other nodes.
    `mark_owner` is set if there is a mark that could not be read.
    """

    rdb: int | None = None
    aof_manifest: bool = False
    nodes_conf: int | None = None
    real: str = ""
    aof_file: int | None = None
    mark: str = ""
    written: str = ""
    alone: bool = False
    mark_owner: str = ""

    @property
    def writer(self) -> tuple[str, str]:
        """The product and the version that wrote the snapshot; both are empty if they are not known."""
        found = re.search(r"\b(redis|valkey)-ver\W+([0-9][0-9.]*)", self.written)
        return (found[1], found[2]) if found else ("", "")

    @property
    def held(self) -> tuple[str, ...]:
        """The files that a server would load at its start."""
        found = {
            "dump.rdb": self.rdb,
            "appendonlydir": self.aof_manifest,
            "appendonly.aof": self.aof_file,
            "nodes.conf": self.nodes_conf,
        }
        return tuple(name for name, there in found.items() if there)


@dataclass(frozen=True, slots=True)
class SavedData:
    """What a marked data directory says about the deployment that has written it.

    Attributes:
        sharded: whether a node of a cluster has run there.
        single: whether a server has run there alone, or under Sentinels.
        bus_port: that of the node; 0 if it is not known, or the node runs.
        exported: whether it was on NFS. Not known while its server runs.
        deployment: the ID of the deployment; empty before its first proof.
        mark: see `DataState`.
    """

    sharded: bool = False
    single: bool = False
    bus_port: int = 0
    exported: bool = False
    deployment: str = ""
    mark: str = ""


@dataclass(frozen=True, slots=True)
class NodesState:
    """The `nodes.conf` of a server, and its saved copy, as the guard reports them.

    `live` (the file) and `saved` (the copy) are ``whole``, ``damaged`` or ``lost``, or empty if the guard reported
    nothing. `live` is ``unreadable`` if the servers' user may not read it. `same` says whether both list the same nodes.
    """

    live: str = ""
    saved: str = ""
    saved_id: str = ""
    same: bool = False


@dataclass(frozen=True, slots=True)
class DiskState:
    """The file system of a path; sizes are in KiB. `read_only` and `noexec` come from its mount options."""

    total: int
    free: int
    point: str
    read_only: bool = False
    noexec: bool = False


@dataclass(frozen=True, slots=True)
class MountState:
    """A mount, as it is now or as fstab lists it."""

    source: str
    fstype: str
    options: str


@dataclass(frozen=True, slots=True)
class KernelState:
    """The value of a kernel setting (the selected word, if the file lists several), and whether we may write it."""

    value: str
    writable: bool


@dataclass(frozen=True, slots=True)
class Offers:
    """What the package manager says if the installed engine doesn't fit.

    Attributes:
        stream: the module stream that dnf must enable for `HostState.coming`.
        obstacle: why no version would be installed: none has the ``version``, apt lacks the ``suite``, dnf has a
            ``lock``, an ``exclude``, another ``stream`` or a ``conflict``, or is ``busy``; or there is no ``manager``.
        versions: then the versions that it has, newest first; those that fit, if any do.
        error: then its complaints, such as about a repository.
    """

    stream: str = ""
    obstacle: str = ""
    versions: tuple[str, ...] = ()
    error: str = ""


@dataclass(frozen=True, slots=True)
class RepositoryOffer:
    """The version of the server's package that `engine.repository` has for a host, and the checked keys.

    If it has none, `refusal` is the code, the text and the hint of the reason.
    """

    package: str = ""
    version: str = ""
    keys: SigningKeys | None = None
    refusal: tuple[str, str, str] | None = None


@dataclass(frozen=True, slots=True)
class HostState:
    """One host at one moment.

    Attributes:
        uid: user ID that our scripts run with (0: root, directly or by sudo).
        uid_name: the name of that user; empty if it has none.
        sudo_refusal: what sudo printed when it refused us; empty if it worked or was not needed.
        os_id, os_like, os_name: from ``/etc/os-release``.
        release: its version and code name, from the same file.
        init: ``systemd``, ``openrc`` or ``none``.
        epoch: the host's clock, in seconds since 1970.
        memory_kib, available_kib: MemTotal and MemAvailable.
        commit_kib: CommitLimit and Committed_AS, if the kernel enforces that limit.
        cgroups: for each cgroup of a server that limits memory: process ID, limit, and bytes in use apart from files.
        oom_victims: ID and cgroup of each process that the kernel's log names as killed for lack of memory.
        files: how many files one of our processes may open at most; 0 if this is unknown or unlimited.
        outgoing: first and last of the ports that the kernel uses for outgoing connections; 0 if unknown.
        reserved: port ranges within `outgoing` that the kernel doesn't use.
        own: the host's addresses; empty if unknown.
        tentative: those of them that IPv6 does not use yet, as on a bridge without a link.
        policy_leftover: whether an interrupted deploy has left its temporary policy-rc.d.
        drill: directory of a drill that has disconnected the host and not repaired it yet; empty if there is none.
        packages: which of the engine's packages are installed, with their versions.
        held: which of the engine's packages apt is told to hold.
        pinned: versions that fit but that a pin forbids, if no other version fits.
        coming: the package version that apt or dnf would install, if the installed engine doesn't fit.
        upgrades: other packages that this installation would upgrade: name, old version, new version.
        repository: the answer of `engine.repository`; None if it was not asked.
        engine: first line of the server binary's ``--version``; empty if there is no such binary.
        server: path of that binary without symbolic links.
        program_flaws: why servers could not run the user's own binary: a word of `program.sh`, and details.
        bundle_current: target of the bundle's symbolic link; None if there is no link.
        modules: the files of modules that exist: wanted ones, and those of Redis's packages.
        absent_signs: each `RuleNeed.sign_in_file` that its file lacks.
        dh_unreadable: whether the servers could not read `Blueprint.dh_parameters`.
        replaced_modules: instance and path of each module whose file was replaced since the server loaded it.
        directives: by instance with modules, the directives that its server started with.
        user_id: the ID of the servers' user; None if the host lacks that user.
        id_holder: the user who has the ID that `cluster.yml` wants for the servers; empty if there is none.
        nodes: state of each server's `nodes.conf`, by client port.
        moved: by client port, where the mark of a data directory says that it is, and where it is now: directories
            of NFS servers as ``SERVER:/PATH``, or a local disk in words.
        clients: by instance, the client ports without and with TLS in its configuration on the host; 0 if it has none.
        announces: by instance, the announced address in its configuration on the host.
        alone: the servers that last started with ``mode: standalone``, and have not become replicas since.
        saved_primaries: by Sentinel, the address of the primary in its saved state.
        announce: the host's `announce` at the last deploy; empty if it was not behind NAT.
        guard_header: the version and the values of its guard.
        dns_names: the DNS names of all hosts, each with the address that it had at the last deploy to this host.
        stale: mount points with a stale NFS file handle, and instances whose data or working directory has one.
        restoring: instances that keep clients out, because a backup is being restored into them.
        trust: the CAs that the servers trust, and the host's certificate, as PEM; empty without TLS.
        wrong_key: whether the file of that certificate lacks its key.
        adopted: ports of all servers of this cluster that a deploy has set up on the host, as the guard has noted them.
        sentinel_ports: those of `adopted` that have the configuration of a Sentinel.
        expected_marks: for each of these ports, the mark that the guard has given its directory.
        saved_data: by path, the marked directories of the instances, of `marked_data`, and of other running servers.
        watched_hosts: the addresses of the replicas that the Sentinels have saved, without ports.
        primary_names: the name of a Sentinel, and a name under which it watches a primary.
        marked_data: path and mark of each directory with data, below the present and the former `paths.data`. Only
            looked for if a server has never run in its directory.
        origins: by process ID, what runs the servers that no deploy has started.
        starters: what can start such servers. Only looked for if one runs, or if a package's service is enabled.
        taken_over: ports whose takeover has copied all data.
        unfinished_takeovers: ports whose takeover has begun, and has not copied all data.
        retired_units: all names of the services that takeovers have replaced, or begun to.
        sidecars: port and service of each sidecar that a deploy has set up on the host.
        service_files: paths of the cluster's unit templates and OpenRC scripts, without the template of its servers.
        unmarked: instances that have a pidfile but no mark that they run; a crash of these would go unnoticed.
        tokens: by instance, the token of its last start, unless it has ended in order.
        unwatched: ports whose guard has stopped copying `nodes.conf`.
        aof_lost: instances whose append-only file was deleted or moved while their server writes to it.
        aside: running instances that keep data files aside.
        started: by instance, the sha256 of the configuration that the running server started with.
        layout: instance, field and value for each field of `Blueprint.layout` that its server was last started with.
        eviction_limits: (instance without a configuration, the `eviction_limit` that `remove` has noted beside its data).
        logins: (instance, the sha256 of the lines of its configuration file that say who may log in).
        socket_files: (path, IDs of the processes that listen there) for each Unix socket of the blueprint that exists.
        old_sockets: by path, those of them on which another process than ours listens.
        socket_denials: what keeps confined programs from those sockets.
        log_directories: (directory with logs, its path without links, its type if SELinux keeps logrotate from it).
        logrotate: the properties of logrotate.service that say where it may write; empty without systemd.
        socket_group: ``exists`` if the host has their group, ``member`` if the servers' user is in it; else empty.
        config_lines: (instance, a line of its configuration file). Lines with secrets have only their directive,
            and those of users have no hashes.
        named: by instance, the directives that its earlier configurations contained, and their users as ``user:NAME``.
        listeners: (port, process ID) of each process that occupies a port of the blueprint; the ID is None if we can't
            see the process.
        addresses: the addresses that these processes listen on, by port and process ID.
        boot: kernel settings in the host's own sysctl files: path below /proc, value, and the file that sets it last.
        mount_notes: what deploys have noted since the boot: a mount point, the kernel's line for it, and the line of
            fstab with which it was mounted.
        firewall: its firewalls, and our rules in them.
        selinux: ``enforcing`` or ``permissive``; empty on a host without SELinux.
        mislabeled: our paths whose SELinux label is not that of the host's policy: path, its label, the right one.
        no_restorecon: whether the host has SELinux, but not the program that sets labels.
        root_only: a directory of root that a deploy must write, and the login can't; empty if there is none.
        not_executable: programs of sidecars that exist, but can't be executed.
        unprotected: directories for root's files that another user can replace: path, the directory on its way that
            they can change, and the owner and mode of that.
        missing_programs: those of `system_programs.ASKED` that it lacks.
        key_record: the stored `KeyRecord` of the last deploy; empty if there is none.
        silent: parts of `gather.sh` that did not finish, each with its reason: ``disks (late)``.
        complete: whether `gather.sh` ran to its end.
    """

    uid: int = -1
    uid_name: str = ""
    sudo_refusal: str = ""
    os_id: str = ""
    os_like: str = ""
    os_name: str = ""
    release: tuple[str, str] = ("", "")
    init: str = "none"
    epoch: float = 0.0
    memory_kib: int = 0
    available_kib: int = 0
    commit_kib: tuple[int, int] | None = None
    cgroups: tuple[tuple[int, int, int], ...] = ()
    oom_victims: tuple[tuple[int, str], ...] = ()
    files: int = 0
    outgoing: tuple[int, int] = (0, 0)
    reserved: tuple[tuple[int, int], ...] = ()
    own: tuple[str, ...] = ()
    tentative: tuple[str, ...] = ()
    policy_leftover: bool = False
    drill: str = ""
    packages: tuple[tuple[str, str], ...] = ()
    held: tuple[str, ...] = ()
    pinned: tuple[str, ...] = ()
    coming: str = ""
    offers: Offers = Offers()
    upgrades: tuple[tuple[str, str, str], ...] = ()
    repository: RepositoryOffer | None = None
    engine: str = ""
    server: str = ""
    program_flaws: tuple[tuple[str, str], ...] = ()
    bundle_current: str | None = None
    modules: tuple[str, ...] = ()
    absent_signs: frozenset[str] = frozenset()
    dh_unreadable: bool = False
    replaced_modules: tuple[tuple[str, str], ...] = ()
    directives: tuple[tuple[str, tuple[str, ...]], ...] = ()
    user: bool = False
    user_comment: str = ""
    user_id: int | None = None
    id_holder: str = ""
    group: bool = False
    paths: tuple[tuple[str, PathState], ...] = ()
    data: tuple[tuple[str, DataState], ...] = ()
    nodes: tuple[tuple[int, NodesState], ...] = ()
    moved: tuple[tuple[int, tuple[str, str]], ...] = ()
    appendonly: tuple[tuple[str, str], ...] = ()
    clients: tuple[tuple[str, tuple[int, int]], ...] = ()
    announces: tuple[tuple[str, str], ...] = ()
    alone: tuple[str, ...] = ()
    saved_primaries: tuple[tuple[str, str], ...] = ()
    announce: str = ""
    dns_names: tuple[tuple[str, str], ...] = ()
    guard_header: GuardHeader = field(default_factory=GuardHeader)
    stale: tuple[str, ...] = ()
    restoring: tuple[str, ...] = ()
    trust: tuple[str, str] = ("", "")
    wrong_key: bool = False
    adopted: tuple[int, ...] = ()
    sentinel_ports: tuple[int, ...] = ()
    expected_marks: tuple[tuple[int, str], ...] = ()
    saved_data: tuple[tuple[str, SavedData], ...] = ()
    watched_hosts: tuple[str, ...] = ()
    primary_names: tuple[tuple[str, str], ...] = ()
    marked_data: tuple[tuple[str, str], ...] = ()
    origins: tuple[tuple[int, Origin], ...] = ()
    starters: tuple[Starter, ...] = ()
    taken_over: tuple[int, ...] = ()
    unfinished_takeovers: tuple[int, ...] = ()
    retired_units: tuple[str, ...] = ()
    pidfiles: tuple[tuple[str, int], ...] = ()
    sidecars: tuple[tuple[int, str], ...] = ()
    service_files: tuple[str, ...] = ()
    unmarked: tuple[str, ...] = ()
    tokens: tuple[tuple[str, str], ...] = ()
    unwatched: tuple[int, ...] = ()
    aof_lost: tuple[str, ...] = ()
    aside: tuple[str, ...] = ()
    units: tuple[tuple[str, UnitState], ...] = ()
    processes: tuple[ProcessState, ...] = ()
    listeners: tuple[tuple[int, int | None], ...] = ()
    addresses: tuple[tuple[tuple[int, int | None], str], ...] = ()
    started: tuple[tuple[str, str], ...] = ()
    layout: tuple[tuple[str, str, str], ...] = ()
    eviction_limits: tuple[tuple[str, int], ...] = ()
    logins: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    socket_files: tuple[tuple[str, tuple[int, ...]], ...] = ()
    old_sockets: tuple[tuple[str, OldSocket], ...] = ()
    socket_denials: tuple[SocketDenial, ...] = ()
    log_directories: tuple[tuple[str, str, str], ...] = ()
    logrotate: tuple[tuple[str, str], ...] = ()
    socket_group: str = ""
    config_lines: tuple[tuple[str, str], ...] = ()
    named: tuple[tuple[str, tuple[str, ...]], ...] = ()
    kernel: tuple[tuple[str, KernelState], ...] = ()
    boot: tuple[tuple[str, str, str], ...] = ()
    mounted: tuple[tuple[str, MountState], ...] = ()
    fstab: tuple[tuple[str, MountState], ...] = ()
    mount_notes: tuple[tuple[str, MountState, MountState], ...] = ()
    disks: tuple[tuple[str, DiskState], ...] = ()
    firewall: FirewallState = field(default_factory=FirewallState)
    selinux: str = ""
    mislabeled: tuple[tuple[str, str, str], ...] = ()
    no_restorecon: bool = False
    root_only: str = ""
    not_executable: tuple[str, ...] = ()
    unprotected: tuple[tuple[str, str, str], ...] = ()
    missing_programs: tuple[str, ...] = ()
    named_paths: tuple[tuple[str, NamedPathState], ...] = ()
    key_record: str = ""
    silent: tuple[str, ...] = ()
    complete: bool = False

    @property
    def manager(self) -> ServiceManager:
        """The service manager that `auto` selects on this host: the host has it, and we may use it."""
        known = {"systemd": ServiceManager.SYSTEMD, "openrc": ServiceManager.OPENRC} if self.uid == 0 else {}
        return known.get(self.init, ServiceManager.DIRECT)

    @property
    def family(self) -> str:
        """``debian``, ``redhat`` or ``alpine``; for any other system, its own ID."""
        words = {self.os_id, *self.os_like.split()}
        families = {"debian": {"debian", "ubuntu"}, "redhat": {"rhel", "fedora", "centos"}, "alpine": {"alpine"}}
        return next((name for name, members in families.items() if words & members), self.os_id)

    @property
    def superseded(self) -> bool:
        """Whether the engine's package is about to be replaced by one of `engine.repository`."""
        offer = self.repository
        return offer is not None and offer.version not in ("", dict(self.packages).get(offer.package))

    def lends(self, port: int) -> bool:
        """Whether the kernel may use this port for an outgoing connection."""
        first, last = self.outgoing
        return first <= port <= last and not any(a <= port <= b for a, b in self.reserved)

    def path(self, path: str) -> PathState:
        """The state of a path; absent if it was not inspected."""
        return dict(self.paths).get(path, PathState())

    def unit(self, name: str) -> UnitState:
        """The state of a service; empty if it was not inspected."""
        return dict(self.units).get(name, UnitState())

    def saved_in(self, directory: str) -> SavedData:
        """What a data directory says; nothing if it has no mark."""
        return next((saved for path, saved in self.saved_data if path == directory), SavedData())

    def installed_version(self, product: str) -> Version | None:
        """The version of the program that a service would start now; None if there is none of this product."""
        try:
            installed, version = identify_binary(self.engine)
        except ObservationError, SpecError:
            return None
        return version if installed == product else None

    def config_of(self, instance: str) -> str:
        """The `config_lines` of the instance with this name."""
        return "\n".join(line for name, line in self.config_lines if name == instance)

    def data_of(self, instance: str) -> DataState:
        """The files in the data directory of the instance with this name."""
        return dict(self.data).get(instance, DataState())

    def nodes_of(self, port: int) -> NodesState:
        """The state of `nodes.conf` of the server on `port`."""
        return dict(self.nodes).get(port, NodesState())

    def process(self, pid: int | None) -> ProcessState | None:
        """The process with this ID; None if it doesn't run or was not inspected."""
        return next((p for p in self.processes if p.pid == pid), None)

    def holders(self, port: int) -> tuple[int | None, ...]:
        """IDs of the processes that occupy the port; None for one that we can't see. Empty if the port is free."""
        return tuple(sorted({pid for p, pid in self.listeners if p == port}, key=lambda pid: pid or 0))
