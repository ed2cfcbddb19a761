"""The files that start, guard and monitor the processes of a host: units, scripts, kernel settings, log rotation.

Part of `blueprint`. It doesn't write the configuration of servers.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import PurePosixPath

from shardwright.engines import engine_of
from shardwright.model.process import SERVER, Process
from shardwright.platforms.hosts.blueprint.model import File, KernelSetting
from shardwright.platforms.hosts.blueprint.named_paths import named_paths, script_path
from shardwright.platforms.hosts.blueprint.template_values import HostValues, Running
from shardwright.platforms.hosts.seats import endpoints_of
from shardwright.rendering import render
from shardwright.server.file_quoting import FILTERS
from shardwright.spec.model import ServiceManager

_FILES_FLOOR = 65_536
_FILES_SPARE = 4_096
"""File descriptors for other uses than clients: two for each node on the cluster bus, some for saves and replicas."""


def service_name(site: HostValues, process: Process, port: int) -> str:
    """The name of the process on `port` in the service manager."""
    if site.manager is ServiceManager.SYSTEMD:
        return systemd_unit(site.spec.name, process.name, port)
    return f"{_unit(site.spec.name, process.name)}-{port}"


def systemd_unit(cluster: str, process: str, port: int) -> str:
    """The name of the unit of the process on `port`."""
    return f"{_unit(cluster, process)}@{port}.service"


def _unit(cluster: str, process: str) -> str:
    """The common name of all processes of this kind. For servers it has only the cluster's name."""
    own = "" if process == SERVER else f"-{process}"
    return f"shardwright-{cluster}{own}"


def _program(site: HostValues, process: Process) -> str:
    """The path of the binary for `process.program`: ``server`` or ``sentinel``. A sidecar's script names its own."""
    programs = {"server": site.engine.server, "sentinel": site.engine.server}
    if process.program not in programs:
        raise ValueError(f"hosts have no program {process.program!r}; they have {', '.join(programs)}")
    return programs[process.program]


def runtime_directory(site: HostValues) -> str:
    """The path below /run that systemd creates and removes with each server; empty if systemd doesn't manage it."""
    run = site.paths.run
    if site.manager is ServiceManager.SYSTEMD and run.is_relative_to("/run"):
        return str(run.relative_to("/run"))
    return ""


def scripts(site: HostValues, running: Sequence[Running]) -> tuple[File, ...]:
    """The guard, and the script of the direct manager if the host uses that."""
    watchers = site.needs.watchers
    values = _common(site) | {
        "layout": site.layout,
        "modules": bool(site.spec.modules),
        "nat": {"inside": site.host.address, "outside": site.host.announce} if site.host.announce else {},
        "dns_names": sorted({pair for host in site.spec.hosts for pair in host.dns_names}),
        "ports": " ".join(str(one.port) for one in running),
        "others": [_launched(site, one) for one in running if one.process.name != SERVER and not one.process.sidecar],
        "keeps": next((" ".join(one.process.keeps) for one in running if one.process.name == SERVER), ""),
        "sentinels": " ".join(site.sentinels) if watchers else "",
        "servers": " ".join(site.servers) if watchers else "",
        "leaving": site.host.leaving and bool(watchers),
        "preferred": " ".join(_in_primary_zone(site)),
        "standalone": site.needs.alone,
        "primary_name": watchers.primary_name if watchers else "",
    }
    found = [_script(site, site.paths.guard, "sh/guard.sh.j2", values)]
    if site.manager is ServiceManager.DIRECT:
        found.append(_script(site, site.paths.control, "sh/service.sh.j2", values))
    return tuple(found)


def _in_primary_zone(site: HostValues) -> list[str]:
    """The servers in the primary zone, as ``address:port`` with each port under which their peers may list them."""
    if not site.spec.primary_zone:
        return []
    addresses = []
    for seat, endpoint in endpoints_of(site.spec).items():
        if seat.in_primary_zone:
            addresses += [f"{endpoint.host}:{port}" for port in sorted({endpoint.port, endpoint.peer_port})]
    return addresses


def services(site: HostValues, running: Sequence[Running]) -> tuple[File, ...]:
    """The files for the service manager, and the log rotation if the journal doesn't have the logs."""
    sentinels = " ".join(one.instance.service for one in running if one.process.program == "sentinel")
    if site.manager is ServiceManager.SYSTEMD:
        kinds = {one.process.name: one.process for one in running}
        left_alone = f"/etc/needrestart/conf.d/shardwright-{site.spec.name}.conf"
        return (
            *(_systemd(site, process, sentinels) for process in kinds.values()),
            *(_mount_waiter(site, process) for process in kinds.values() if not process.sidecar),
            _file(site, left_alone, "needrestart/cluster.conf.j2", {"cluster": site.spec.name}),
        )
    found = []
    if site.manager is ServiceManager.OPENRC:
        found += [_openrc(site, one, sentinels) for one in running]
    if site.user:
        values = {**_common(site), "pattern": f"{site.paths.log}/*.log", "group": site.user, "create": "nocreate"}
        found.append(_file(site, f"/etc/logrotate.d/shardwright-{site.spec.name}", "logrotate/cluster.j2", values))
    return tuple(found)


def kernel_files(site: HostValues, kernel: Iterable[KernelSetting]) -> tuple[File, ...]:
    """The files that set the kernel settings again at boot. The deploy itself sets them immediately."""
    name, values = site.spec.name, _common(site)
    word = next(k.value for k in kernel if k.path.startswith("/sys/"))
    pairs = [(k.name, k.value) for k in kernel if k.path.startswith("/proc/sys/")]
    # The last file wins. Ours sorts before all others, so that the user's values hold.
    path = f"/etc/sysctl.d/0-shardwright-{name}.conf"
    sysctl = _file(site, path, "kernel/sysctl.conf.j2", {**values, "settings": pairs})
    values |= {"word": word}
    if site.manager is ServiceManager.SYSTEMD:
        return sysctl, _file(site, f"/etc/tmpfiles.d/shardwright-{name}.conf", "kernel/tmpfiles.conf.j2", values)
    if site.manager is ServiceManager.OPENRC:
        start = f"/etc/local.d/shardwright-{name}.start"
        return sysctl, _script(site, start, "kernel/local.start.j2", values)
    return (sysctl,)


def _systemd(site: HostValues, process: Process, sentinel_services: str) -> File:
    """The template unit for all processes of one kind. The instance name is the port."""
    path, name = f"/etc/systemd/system/{_unit(site.spec.name, process.name)}@.service", f"/%i.{process.files[0].name}"
    if process.sidecar:
        values = _common(site) | {"role": process.name, "config_name": name}
        return _file(site, path, "systemd/sidecar@.service.j2", values)
    words = "".join(f" {FILTERS['unit_exec'](word)}" for word in process.arguments)
    values = _common(site) | _kind(site, process) | {"arguments": words, "stop": f"{process.stop / 60:g}min"}
    values |= {"config_name": name, "sentinel_services": sentinel_services}
    values |= {"unit": _unit(site.spec.name, process.name), "pins_threads": _pins_threads(site, process)}
    values |= {"module_paths": _module_paths(site) if process.name == SERVER else ()}
    # In a user namespace, the socket's group would have no ID.
    socket_group = site.spec.setting("unixsocketgroup", "") if process.name == SERVER else ""
    values |= {"socket_group": socket_group, "user_namespaces": site.user_namespaces and not socket_group}
    return _file(site, path, "systemd/node@.service.j2", values)


def _mount_waiter(site: HostValues, process: Process) -> File:
    """The template unit that starts a process whose file system has come late.

    If the mount wanted the units instead, the start of one server would start all others on that file system.
    """
    unit = _unit(site.spec.name, process.name)
    values = _common(site) | {"unit": unit}
    return _file(site, f"/etc/systemd/system/{unit}-mount@.service", "systemd/mount@.service.j2", values)


def _pins_threads(site: HostValues, process: Process) -> bool:
    """Whether the process binds its threads to CPUs. If the sandbox denies that, the server says nothing."""
    return process.name == SERVER and any(name.lower().endswith("cpulist") for name, _ in site.spec.settings)


def _module_paths(site: HostValues) -> tuple[str, ...]:
    """What the unit must allow to be executed: each module, and the libraries beside it, but nothing that servers write."""
    files = [PurePosixPath(module.path) for module in site.spec.modules]
    written = (site.paths.data, site.paths.run, PurePosixPath("/tmp"), PurePosixPath("/var/tmp"))  # noqa: S108 - compared
    directories = [file.parent for file in files if not any(path.is_relative_to(file.parent) for path in written)]
    return tuple(dict.fromkeys(map(str, (*directories, *files))))


def _openrc(site: HostValues, one: Running, sentinel_services: str) -> File:
    paths, instance = site.paths, one.instance
    values = {
        "service": instance.service,
        "data": instance.data,
        "run": paths.run_of(one.port),
        "log": paths.log_of(one.port),
        "pidfile": instance.pidfile,
        "stop": round(one.process.stop),
        "port": one.port,
        "config": instance.config,
        "role": one.process.name,
    }
    path = f"/etc/init.d/{instance.service}"
    if one.process.sidecar:
        return _script(site, path, "openrc/sidecar.j2", _common(site) | values)
    values |= _launched(site, one) | _kind(site, one.process) | {"sentinel_services": sentinel_services}
    return _script(site, path, "openrc/node.j2", _common(site) | values)


def _kind(site: HostValues, process: Process) -> dict[str, object]:
    """The template values that depend on the kind of process."""
    role = "node" if process.name == SERVER else process.name
    return {
        "server": _program(site, process),
        "role": role,
        "keeps": " ".join(process.keeps),
    }


def _launched(site: HostValues, one: Running) -> dict[str, object]:
    """The template values for the command line of a process."""
    config = FILTERS["sh"](f"{one.instance.data}/started.conf" if one.process.keeps else one.instance.config)
    return {
        "port": one.port,
        "program": _program(site, one.process),
        "command_line": " ".join((config, *map(FILTERS["sh"], one.process.arguments))),
        "keeps": " ".join(one.process.keeps),
    }


def _common(site: HostValues) -> dict[str, object]:
    """The values that several templates use."""
    spec, paths = site.spec, site.paths
    clients = int(spec.setting("maxclients", "10000"))
    return {
        "cluster": spec.name,
        "host": site.host.name,
        "title": engine_of(spec.engine.product.value).title,
        "server": site.engine.server,
        "own_program": spec.engine.program is not None,
        "guard": paths.guard,
        "prefix": paths.prefix,
        "config_root": paths.config,
        "data_root": paths.data,
        "run_root": paths.run,
        "log_root": paths.log,
        "named_directories": sorted({named.directory for named in named_paths(site)}),
        "paths_script": script_path(site),
        "user": site.user,
        "nofile": max(_FILES_FLOOR, clients + _FILES_SPARE),
        "notify": site.notify,
        "selinux": site.selinux,
        "user_namespaces": site.user_namespaces,
        "tls": spec.tls is not None,
        "tls_client": "",
        "dns_certificates": spec.allows_dns_certificates,
        "tls_offset": spec.tls.port_offset if spec.tls is not None else 0,
        "bus_offset": spec.bus_offset,
        "closes_client_port": spec.tls is not None and spec.tls.closes_client_port,
        "runtime_directory": runtime_directory(site),
        "protect_home": "read-only" if _below(site, "/home", "/root", "/run/user") else "yes",
        "private_tmp": "no" if _below(site, "/tmp", "/var/tmp") else "yes",  # noqa: S108 - compared, not used
    }


def _below(site: HostValues, *tops: str) -> bool:
    """Whether a path of the cluster, the server binary or a file that it loads is below `tops`, which the unit can hide."""
    server = PurePosixPath(site.engine.server)
    loaded = (site.spec.dh_parameters, *(module.path for module in site.spec.modules))
    paths = (*site.paths.all(), server, *loaded, *(named.path for named in named_paths(site)))
    return any(f"{path}/".startswith(f"{top}/") for path in paths for top in tops)


def _file(site: HostValues, path: str, template: str, values: dict[str, object], mode: str = "0644") -> File:
    root = "root" if site.user else ""
    return File(path, render(template, values), root, root, mode)


def _script(site: HostValues, path: str, template: str, values: dict[str, object]) -> File:
    return _file(site, path, template, values, mode="0755")
