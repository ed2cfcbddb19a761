"""`blueprint`: builds the blueprint of one host. Pure.

A mode decides which processes a seat has; the front ends write the files to the host. The service manager must be known
before: `auto` depends on the host, and the same arguments must always give the same blueprint.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import PurePosixPath

from shardwright.errors import Problem, SpecError
from shardwright.model.certificates import Certificates, digest_of
from shardwright.model.endpoint import Endpoint
from shardwright.model.process import SERVER, Home, Needs, Process, server_of
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.blueprint import named_paths, service_files
from shardwright.platforms.hosts.blueprint.model import (
    Blueprint,
    BundleSource,
    Directory,
    EngineInstall,
    File,
    Instance,
    KernelSetting,
    Mount,
    User,
)
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.blueprint.template_values import HostValues, Running
from shardwright.platforms.hosts.firewall.wanted import with_rules
from shardwright.platforms.hosts.seats import endpoints_of
from shardwright.platforms.hosts.storage.nfs_exports import export_hint
from shardwright.spec.inventory import is_ip
from shardwright.spec.model import ClusterSpec, ServiceManager
from shardwright.spec.model.listeners import Listener
from shardwright.spec.model.mounts import NFS_OPTIONS, MountSpec

_NETWORK = ("nfs", "nfs4", "cifs", "ceph", "glusterfs")
_BACKLOG_FLOOR = 4096


def blueprint(
    spec: ClusterSpec,
    processes: Mapping[Seat, Sequence[Process]],
    host: str,
    engine: EngineInstall,
    certificates: Certificates | None = None,
    *,
    selinux: bool = False,
    user_namespaces: bool = True,
    huge_pages: bool = True,
    version: str = "",
    lacked_rules: frozenset[str] = frozenset(),
    kept_certificate: str = "",
) -> Blueprint:
    """Everything that `host` needs for the processes of its seats.

    Args:
        spec: with a service manager other than `AUTO`.
        processes: the processes of each seat, from the mode.
        host: name of one of the spec's hosts.
        engine: the result of `engine_install` for `spec`.
        certificates: for TLS; None without it.
        selinux: whether the host has SELinux. That changes the text of some files, but no path.
        user_namespaces: whether the host allows them. Otherwise, the units do without.
        huge_pages: false if the host has transparent huge pages turned off. Then they stay off.
        version: the version of the engine that is installed there; empty if none is, or if it is unknown.
        lacked_rules: see `Home.lacked_rules`.
        kept_certificate: the certificate that the host keeps, as PEM; empty if it gets that of `certificates`.

    Raises:
        ValueError: the host is not in the spec, or the service manager is `AUTO`.
        SpecError: a value contains a line break (``value-has-newline``), or ``user-needed``.
    """
    endpoints = endpoints_of(spec)
    sentinels, servers = (_addresses(program, endpoints, processes) for program in ("sentinel", "server"))
    needs = server_of(processes).needs
    site = replace(_site(spec, host, engine, needs), sentinels=sentinels, servers=servers)
    if not version and isinstance(engine.source, BundleSource):
        version = engine.source.version
    site = replace(site, selinux=selinux, user_namespaces=user_namespaces, version=version, lacked_rules=lacked_rules)
    listeners = spec.listeners.on(site.host.address) if is_ip(site.host.address) else ()
    kernel = _kernel(spec, listeners, "madvise" if huge_pages else "never") if site.user else ()
    seats = {seat: endpoints[seat] for seat in sorted(seat for seat in endpoints if seat.host == host)}
    peers = {seat.name: (at.host, at.port) for seat, at in endpoints.items()}
    running = [
        _running(site, seat, at, process, certificates, kept_certificate, peers)
        for seat, at in seats.items()
        for process in processes[seat]
    ]
    made = Blueprint(
        cluster=spec.name,
        host=host,
        manager=site.manager,
        engine=engine,
        user=User(site.user, spec.user_id) if site.user else None,
        kernel=kernel,
        mounts=tuple(_mount(mount, site) for mount in spec.mounts),
        directories=_directories(site, running),
        files=(
            *named_paths.script_files(site),
            *service_files.scripts(site, running),
            *(_certificate_files(site, certificates, kept=bool(kept_certificate)) if certificates else ()),
            *(file for one in running for file in _files(site, one)),
            *service_files.services(site, running),
            *(service_files.kernel_files(site, kernel) if site.user else ()),
        ),
        instances=tuple(one.instance for one in running if not one.process.sidecar),
        sidecars=tuple(one.instance for one in running if one.process.sidecar),
        programs=tuple(sidecar.program for sidecar in (spec.exporter, spec.haproxy) if sidecar is not None),
        guard=site.paths.guard,
        control=site.paths.control if site.manager is ServiceManager.DIRECT else "",
        ca=site.paths.ca if certificates is not None else "",
        layout=site.layout,
        modules=spec.modules,
        rule_needs=spec.security.needs,
        dh_parameters=spec.dh_parameters,
        listeners=listeners,
        socket_group=spec.setting("unixsocketgroup", ""),
        announce=site.host.announce,
        needs=needs,
        needs_watcher=spec.needs_watcher,
        named_paths=named_paths.named_paths(site),
        paths_script=named_paths.script_path(site),
    )
    return with_rules(spec, made)


def _site(spec: ClusterSpec, host: str, engine: EngineInstall, needs: Needs) -> HostValues:
    """The site of `host`. It has no user if nothing needs root.

    That is the case with the direct manager, if the spec's user is empty, the host is this machine, or shardwright logs
    in without sudo. Then all files belong to the user who deploys, and no kernel setting is changed.
    """
    if spec.service_manager is ServiceManager.AUTO:
        raise ValueError("the service manager must be decided before: it is still 'auto'")
    machine = next((h for h in spec.hosts if h.name == host), None)
    if machine is None:
        raise ValueError(f"no host {host!r} in the spec of {spec.name}")
    direct = spec.service_manager is ServiceManager.DIRECT
    if not direct and not spec.user:
        wanted = f"a user's name, as {spec.service_manager.value} starts the servers for root"
        raise SpecError([Problem("user-needed", "user", "empty", wanted, "write user: shardwright")])
    rootless = not spec.user or (direct and (machine.connect == "@local" or not machine.ssh.sudo))
    return HostValues(spec, machine, engine, HostPaths.of(spec), "" if rootless else spec.user, needs)


def _addresses(
    program: str, endpoints: Mapping[Seat, Endpoint], processes: Mapping[Seat, Sequence[Process]]
) -> tuple[str, ...]:
    return tuple(
        f"{at.host}:{at.port + process.ports[process.ready]}"
        for seat, at in endpoints.items()
        for process in processes[seat]
        if process.program == program
    )


def _running(
    site: HostValues,
    seat: Seat,
    at: Endpoint,
    process: Process,
    certificates: Certificates | None,
    kept_certificate: str,
    peers: Mapping[str, tuple[str, int]],
) -> Running:
    """One process of a seat. The names of its files, directories and service contain the port on which it is ready."""
    paths, ports = site.paths, {purpose: at.port + distance for purpose, distance in process.ports.items()}
    port = ports[process.ready]
    data = paths.run_of(port) if process.sidecar else paths.data_of(port)
    home = Home(
        seat=seat.name,
        host=site.host.name,
        address=site.host.address,
        announce=site.host.announce,
        ports=ports,
        data=data,
        pidfile=f"{paths.run_of(port)}/server.pid",
        log="" if site.manager is ServiceManager.SYSTEMD else paths.log_of(port),
        notify=site.notify,
        hostname=site.host.hostname,
        ca=paths.trusted(certificates.ca_name) if certificates is not None else "",
        certificate=paths.certificate,
        certificate_digest=digest_of(kept_certificate or certificates.leaf(seat).certificate) if certificates else "",
        dns_only=certificates is not None and site.host.name in (certificates.dns_only | certificates.public_only),
        peers=peers,
        zone=seat.zone,
        version=site.version,
        lacked_rules=site.lacked_rules,
    )
    instance = Instance(
        seat=seat,
        endpoint=Endpoint(site.host.address, port, ports.get("bus", 0)),
        service=service_files.service_name(site, process, port),
        config=paths.file_of(port, process.files[0].name),
        data=data,
        pidfile=home.pidfile,
        log=home.log,
        started=f"{paths.run_of(port)}/config.sha256",
        process=process.name,
        clients=_client_ports(site.spec, port, ports.get("tls", 0)),
        logfile=site.spec.path_setting("logfile", port) if process.name == SERVER else "",
        reloads=process.reloads(home) if process.reloads is not None else None,
        socket=site.spec.path_setting("unixsocket", port) if process.name == SERVER else "",
        may_be_spare=process.needs.has_spares,
    )
    return Running(process, home, instance)


def _client_ports(spec: ClusterSpec, port: int, tls_port: int) -> tuple[int, ...]:
    """The ports on which a server listens for clients; empty if it has only the port of its endpoint."""
    if spec.tls is None or tls_port in (0, port):
        return ()
    return (port, tls_port) if spec.tls.plain else (tls_port,)


def _certificate_files(site: HostValues, certificates: Certificates, *, kept: bool) -> Iterator[File]:
    """The CAs that the servers trust, and the servers' certificate.

    The certificate and its key are in one file, so that both are replaced at the same moment.
    """
    mode, owner = ("0640", "root") if site.user else ("0600", "")
    for path in (site.paths.ca, site.paths.trusted(certificates.ca_name)):
        yield File(path, certificates.ca, owner, site.user, mode)
    pem = certificates.hosts[site.host.name].pem
    yield File(site.paths.certificate, pem, owner, site.user, mode, secret=True, kept=kept)


def _files(site: HostValues, running: Running) -> Iterator[File]:
    """The files of a process. The service's user can read them; only a deploy writes them."""
    mode = "0640" if site.user else "0600"
    owner = "root" if site.user else ""
    if running.process.sidecar:  # first, so that a later deploy finds the rest, even if cluster.yml no longer has it
        path = site.paths.file_of(running.port, "sidecar")
        yield File(path, f"{running.instance.service}\n", owner, site.user, mode)
    for file in running.process.files:
        path = site.paths.file_of(running.port, file.name)
        yield File(path, file.render(running.home), owner, site.user, mode, secret=file.secret)


def _directories(site: HostValues, running: Sequence[Running]) -> tuple[Directory, ...]:
    """All directories, parents first.

    Only the innermost ones belong to the user of the servers. Mount points are left out: the mounted file system has
    its own owner and mode. On NFS, root is often nobody: there, all directories belong to the servers' user, and
    others may enter but not list them.
    """
    paths, user = site.paths, site.user
    root = "root" if user else ""
    shut = "0750" if user else "0700"
    found = [Directory(str(p), root, root, "0755") for p in (paths.prefix, paths.programs, paths.config.parent)]
    found.append(Directory(str(paths.config), root, user, shut))
    found += _owned_by_servers(paths.data.parent, paths.data, site)
    found += [Directory(paths.data_of(one.port), user, user, "0700") for one in running if not one.process.sidecar]
    if not service_files.runtime_directory(site):
        found += _owned_by_servers(paths.run.parent, paths.run, site)
        found += [Directory(paths.run_of(one.port), user, user, "0750") for one in running]
    if site.manager is not ServiceManager.SYSTEMD:
        found += [Directory(str(paths.log.parent), root, root, "0755"), Directory(str(paths.log), user, user, shut)]
    found += [Directory(path, user, user, "0700") for path in site.spec.backups]
    mounted = {mount.target.rstrip("/") for mount in site.spec.mounts}
    exports = tuple(f"{mount.target.rstrip('/')}/" for mount in site.spec.mounts if mount.is_nfs)
    first: dict[str, Directory] = {}
    for directory in found:
        path = directory.path
        if path not in mounted:
            exported = user and path.startswith(exports) and PurePosixPath(path).is_relative_to(paths.data.parent)
            first.setdefault(path, Directory(path, user, user, "0711") if exported else directory)
    return tuple(first.values())


def _owned_by_servers(top: object, cluster: object, site: HostValues) -> list[Directory]:
    root = "root" if site.user else ""
    shut = "0750" if site.user else "0700"
    return [Directory(str(top), root, root, "0755"), Directory(str(cluster), root, site.user, shut)]


def _kernel(spec: ClusterSpec, listeners: Sequence[Listener], huge_pages: str) -> tuple[KernelSetting, ...]:
    backlog = max(_BACKLOG_FLOOR, int(spec.setting("tcp-backlog", "511")))
    return (
        KernelSetting("vm.overcommit_memory", "/proc/sys/vm/overcommit_memory", "1"),
        KernelSetting("vm.swappiness", "/proc/sys/vm/swappiness", "1"),
        KernelSetting("net.core.somaxconn", "/proc/sys/net/core/somaxconn", str(backlog), at_least=True),
        *_early_listening(listeners),
        KernelSetting("transparent_hugepage", "/sys/kernel/mm/transparent_hugepage/enabled", huge_pages),
    )


def _early_listening(listeners: Sequence[Listener]) -> Iterator[KernelSetting]:
    """Let servers listen on an address before the host has it. They try each one only at their start.

    A start can't wait for an optional address instead: it may never come, or from a service that waits for the server.
    """
    for version in sorted({one.ip.version for one in listeners if one.may_come_late}):
        yield KernelSetting(f"net.ipv{version}.ip_nonlocal_bind", f"/proc/sys/net/ipv{version}/ip_nonlocal_bind", "1")


def _mount(mount: MountSpec, site: HostValues) -> Mount:
    """The mount with its options.

    Some are always added, so that an unreachable file server doesn't block the boot. With systemd, the host waits in
    the background until an NFS server answers, because nothing tries a failed mount again. If
    `cluster.yml` gives no options, an NFS mount gets options that prevent data loss when the file server fails.
    """
    nfs = mount.is_nfs
    given = list(mount.options) or (NFS_OPTIONS if nfs else "defaults,noatime").split(",")
    waits = ["x-systemd.mount-timeout=infinity", "retry=10000"]  # minutes
    boot = ["nofail", *(waits if nfs and site.manager is ServiceManager.SYSTEMD else ["x-systemd.mount-timeout=30s"])]
    if mount.fstype in _NETWORK:
        boot.insert(0, "_netdev")
    names = {option.partition("=")[0] for option in given}
    given += [option for option in boot if option.partition("=")[0] not in names]
    source, needed = mount.source_of(site.host.name), mount.target not in site.spec.backups
    hint = export_hint(site.spec, mount, site.host.name) if nfs else ""
    return Mount(source, mount.target, mount.fstype, ",".join(given), needed, hint)
