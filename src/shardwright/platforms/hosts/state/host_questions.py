"""The script that inspects a host: the paths, services and ports of its blueprint, in front of `gather.sh`. Pure text.

While the service manager is unknown, a host has several blueprints, and the script asks for the paths of all of them.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from functools import cache
from importlib.resources import files

from shardwright.engines import Version, VersionRange, engine_of
from shardwright.engines.known_modules import IN_PACKAGES
from shardwright.platforms.hosts.blueprint.model import (
    Blueprint,
    BundleSource,
    EngineInstall,
    Instance,
    PackageSource,
    ProgramSource,
)
from shardwright.platforms.hosts.blueprint.paths import DATA_NOTE, KEY_RECORD, default_data
from shardwright.platforms.hosts.firewall.firewalld import PRIORITY
from shardwright.platforms.hosts.firewall.wanted import Names
from shardwright.platforms.hosts.repository.channel import pin_paths
from shardwright.platforms.hosts.state.kernel_settings import USER_NAMESPACES
from shardwright.platforms.hosts.state.system_programs import ASKED
from shardwright.spec.model import NO_LOG

REDIS_DEFAULT_PORT = 6379
OPENSSL = "/usr/bin/openssl"
"""The scripts on hosts use it to talk to servers with TLS."""
GATHER_SECONDS = 240
"""How long `gather.sh` goes on while it makes progress. It gives up much sooner on a part that stands still."""


@cache
def script_text(name: str) -> str:
    """The text of one of the scripts in `scripts/`, which run on hosts."""
    return files("shardwright.platforms.hosts").joinpath("scripts", name).read_text(encoding="utf-8")


def look_script(blueprints: Iterable[Blueprint]) -> str:
    """A script that inspects the host. `parse_host_state.parse` reads its output."""
    blueprints = tuple(blueprints)
    asked = _questions(blueprints)
    settings = "\n".join(f"{name}={shlex.quote(value)}; export {name}" for name, value in asked.items())
    names = (
        "other_users.sh",
        "reason.sh",
        "selinux.sh",
        "cgroups.sh",
        "program.sh",
        "other_starts.sh",
        "saved_data.sh",
        "left_data.sh",
        "named_paths.sh",
        "sockets.sh",
        "gather.sh",
    )
    gather = shlex.quote("".join(map(script_text, names)))
    return f'{settings}\nSELF={gather}; export SELF\n{_firewall(blueprints)}\nsh -c "$SELF" gather main\n'


def _firewall(blueprints: tuple[Blueprint, ...]) -> str:
    """The command that reads the firewalls. If no rules are wanted, it runs only if an earlier deploy has left some."""
    blueprint = next((one for one in blueprints if one.firewall is not None), blueprints[0])
    names, rules = Names.of(blueprint), blueprint.firewall
    ports = " ".join(f"{port:04X}" for port in rules.ports) if rules is not None else ""
    scope = "bus" if rules is None or rules.is_bus_only else "all"
    words = (names.tag, names.table_file, names.unit, str(PRIORITY), ports, scope)
    command = f"sh -c {shlex.quote(script_text('firewall_look.sh'))} firewall {shlex.join(words)} </dev/null"
    if rules is not None:
        return f'[ "$(id -u)" != 0 ] || {command}'
    return f"if [ -e {shlex.quote(names.table_file)} ] || [ -e {names.unit_file} ]; then {command}; fi"


def offers_script(engine: EngineInstall | None, family: str, packages: tuple[str, ...], seconds: int) -> str:
    """A script that asks the package manager for the engine, at most so many seconds. See `parse.with_offers`.

    Without `engine`, it asks for any version of `packages`.
    """
    suite = engine.source.suite if engine and isinstance(engine.source, PackageSource) else None
    bounds = engine_bounds(engine) if engine else dpkg_bounds("any")
    lines = (
        f"SW_SUITE={shlex.quote(suite or '')} SW_BOUNDS={shlex.quote(bounds)}",
        *map(script_text, ("versions.sh", "dnf.sh", "offers.sh")),
        shlex.join((f"offers_{family}", *packages)),
        "exit 0",
    )
    ask = shlex.join(("timeout", "-k", "5", str(seconds), "sh", "-c", "\n".join(lines)))
    return f"{ask} </dev/null 2>/dev/null || printf 'no-offer\\tbusy\\n'\n"


def _questions(blueprints: tuple[Blueprint, ...]) -> dict[str, str]:
    first = blueprints[0]
    source = first.engine.source
    packages = [name for _, names in source.packages for name in names] if isinstance(source, PackageSource) else []
    every = [i for b in blueprints for i in (*b.instances, *b.sidecars)]
    kernel = [setting.path for blueprint in blueprints for setting in blueprint.kernel]
    units = [u for u in first.engine.masked_units if u.endswith(".service")] + [i.service for i in every]
    ports = {port for i in every for port in i.ports} | {REDIS_DEFAULT_PORT}
    data = [disk_place(first, i) for i in every]
    ours = [d.path for b in blueprints for d in b.directories] + [f.path for b in blueprints for f in b.files]
    places = [*ours, *first.programs, first.certificate, *([OPENSSL] if first.encrypted else [])]
    places += pin_paths(first.cluster)
    places += Names.of(first).paths
    places += [give_back_path(i) for i in first.instances]
    places += [path for b in blueprints for path in b.optional_files]
    places.append(data_note_path(first))
    return {
        "SW_CLUSTER": first.cluster,
        "SW_LOOK_SECONDS": str(GATHER_SECONDS),
        "SW_PACKAGES": _lines(packages),
        "SW_SERVER": first.engine.server,
        "SW_PROGRAM": "yes" if isinstance(source, ProgramSource) else "",
        "SW_BUNDLE_CURRENT": source.current if isinstance(source, BundleSource) else "",
        "SW_USER": next((b.user.name for b in blueprints if b.user), ""),
        "SW_USER_ID": next((str(b.user.id) for b in blueprints if b.user and b.user.id), ""),
        "SW_PATHS": _lines(places),
        "SW_NAMED_PATHS": _lines(f"{named.setting} {named.path}" for named in first.named_paths),
        "SW_LOGFILES": logfiles(first.servers),
        "SW_SYSTEM_PROGRAMS": " ".join(ASKED),
        "SW_ROTATION": first.log_rotation,
        "SW_LOG_DIRECTORIES": _lines(directory for b in blueprints for directory in rotated_directories(b)),
        "SW_LABELED": _lines(ours),
        "SW_INSTANCES": _lines(map(_instance, every)),
        "SW_KEY_RECORD": KEY_RECORD,
        "SW_DATA": _lines(server.data for server in first.servers),
        "SW_DATA_NOTE": data_note_path(first),
        "SW_DEFAULT_DATA": default_data(parent(data_note_path(first))),
        "SW_GUARD": first.guard,
        "SW_NODES": " ".join(str(i.endpoint.port) for i in first.instances),
        "SW_UNITS": " ".join(dict.fromkeys(units)),
        "SW_PORTS": " ".join(f"{port:04X}" for port in sorted(ports)),
        "SW_SOCKETS": _lines(server.socket for server in first.servers),
        "SW_SOCKET_GROUP": first.socket_group,
        "SW_CA": first.ca,
        "SW_MODULES": " ".join(module.path for module in first.modules),
        "SW_SIGNS": " ".join(sorted({need.sign_in_file for need in first.rule_needs if need.sign})),
        "SW_DH_PARAMETERS": first.dh_parameters if first.servers else "",
        "SW_PACKAGED_MODULES": IN_PACKAGES,
        "SW_KERNEL": _lines([*kernel, USER_NAMESPACES] if kernel else []),
        "SW_MOUNTS": _lines(m.target for m in first.mounts),
        "SW_DISKS": _lines([*data, *(parent(i.config) for i in every), *program_directories(first)]),
        "SW_PROGRAMS": _lines(first.programs),
        "SW_PROTECTED": _lines([parent(first.guard), *(parent(i.config) for i in every)]),
    }


def logfiles(instances: Iterable[Instance]) -> str:
    """The value of ``SW_LOGFILES`` for `reason.sh`."""
    return " ".join(f"{one.endpoint.port}={one.logfile}" for one in instances if one.logfile not in ("", NO_LOG))


def rotated_directories(blueprint: Blueprint) -> list[str]:
    """The directories with logs that logrotate may be unable to change. Our own below /var/log is none of them."""
    if blueprint.user is None:
        return []
    own = [parent(one.log) for one in blueprint.instances if one.log and not one.log.startswith("/var/log/")]
    named = [path.directory for path in blueprint.named_paths if path.setting == "logfile"]
    return sorted({*own, *named})


def data_note_path(blueprint: Blueprint) -> str:
    """See `DATA_NOTE`. It lies beside the configurations, which stay in place when `paths.data` changes."""
    return f"{parent(blueprint.instances[0].config)}/{DATA_NOTE}"


def give_back_path(instance: Instance) -> str:
    """The script that gives a server back after its takeover."""
    return f"{instance.config.removesuffix('.conf')}.give-back"


def _instance(instance: Instance) -> str:
    return "|".join((instance.name, instance.config, instance.data, instance.started, instance.pidfile))


def engine_bounds(engine: EngineInstall) -> str:
    """The wanted versions of the engine, without those that are too old, as `dpkg_bounds`."""
    return dpkg_bounds(engine.versions, Version(*engine_of(engine.product).series[0]))


def dpkg_bounds(versions: str, oldest: Version | None = None) -> str:
    """A version range as words for `dpkg --compare-versions`: ``ge 7.0.0 lt 7.1.0``."""
    wanted = VersionRange.parse(versions)
    upper = f" lt {_plain(wanted.high)}" if wanted.high is not None else ""
    return f"ge {_plain(max(wanted.low, oldest or wanted.low))}{upper}"


def _plain(version: Version) -> str:
    return f"{version.major}.{version.minor}.{version.patch}"


def disk_place(blueprint: Blueprint, instance: Instance) -> str:
    """The path to ask for the file system of an instance's data.

    This is the parent directory, which all instances share, unless the data directory itself is a mount.
    """
    return instance.data if instance.data in {m.target for m in blueprint.mounts} else parent(instance.data)


def program_directories(blueprint: Blueprint) -> tuple[str, ...]:
    """The directories into which a deploy writes programs: that of the guard, and that of a bundle."""
    source = blueprint.engine.source
    bundles = (parent(source.target),) if isinstance(source, BundleSource) else ()
    return parent(blueprint.guard), *bundles


def parent(path: str) -> str:
    """The parent directory of `path`."""
    return path.rsplit("/", 1)[0]


def _lines(words: Iterable[str]) -> str:
    return "\n".join(dict.fromkeys(words))
