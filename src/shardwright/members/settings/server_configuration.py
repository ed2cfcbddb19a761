"""`server_configuration` gives the text of a server's configuration file, in both modes.

It knows no paths. The platform passes them in a `Home`.
"""

from __future__ import annotations

from ipaddress import ip_address

from shardwright.engines import Version, VersionRange, config_line, engine_of, quote, table
from shardwright.model.auth_state import DEFAULT
from shardwright.model.process import Home
from shardwright.model.servers import Servers, defaults_on
from shardwright.rendering import render
from shardwright.server import file_quoting, users
from shardwright.server.known_rules import for_file, need_lines
from shardwright.server.modules import load_lines
from shardwright.spec.model import ClusterSpec, Mode
from shardwright.spec.model.listeners import SOCKET_SETTINGS

STOP_SECONDS = 900.0
"""Time limit to stop a server. Its last snapshot takes minutes if it has much data."""


def persistence_settings(spec: ClusterSpec) -> dict[str, str]:
    """The persistence settings, as directives of the server."""
    kept = spec.persistence
    return {
        "appendonly": "yes" if kept.aof else "no",
        "appendfsync": kept.fsync,
        "save": " ".join(f"{seconds} {changes}" for seconds, changes in kept.save),
        # Otherwise a restart would load the file of the last full sync. The guard knows a plain cache by this line.
        **({"rdb-del-sync-files": "yes"} if spec.is_plain_cache else {}),
    }


def server_configuration(spec: ClusterSpec, servers: Servers, home: Home) -> str:
    """The configuration file of one server, as text.

    Args:
        spec: the `cluster.yml` of the deployment.
        servers: the topology, which has the settings.
        home: the server's paths, ports and address.

    Raises:
        SpecError: ``value-has-newline``: a value can't be written to the file.
    """
    engine, versions = engine_of(spec.engine.product.value), VersionRange.parse(spec.engine.version)
    security, replication = spec.security, spec.security.replication
    password = security.password if security.default.enabled else None

    def setting(name: str, value: str) -> str:
        file_quoting.refuse_control(value)
        return config_line(engine, versions, name, value)

    # Until the version is known, the file must suit the oldest one that may come.
    version = Version.parse(home.version) if home.version else versions.low
    directives = table(engine.product, version)
    if spec.kubernetes is None:
        user_lines = [*users.lines(for_file(security, engine.product, version, home.lacked_rules))]
    else:  # pods with different images and modules share this file
        user_lines = [*users.lines(security), *need_lines(security.needs)]

    # A server that listens on all addresses gets the address to announce on its host.
    own_address = home.address if _is_ip(home.address) and not ip_address(home.address).is_unspecified else ""
    settings = dict(servers.settings) | defaults_on(servers, home.host)
    if memory := spec.memory_of(home.host):
        settings["maxmemory"] = str(memory.maxmemory)
    values: dict[str, object] = {
        "own": file_quoting.directive,
        "setting": setting,
        "node": home.seat,
        "cluster": spec.name,
        "slots": spec.mode.sharded,
        "standalone": spec.mode is Mode.STANDALONE,
        "bind": bind_line(spec, home),
        "socket": _socket_settings(spec, home),
        "tls": tls_values(spec, home),
        "announce": home.announce or own_address,
        "hostname": home.hostname,
        "zone": home.zone if directives.get("availability-zone") else "",
        "port": home.ports["client"],
        "bus_port": home.ports.get("bus", 0),
        "bus_offset": spec.bus_offset,
        "protected": security.requires_login or is_only_on_loopback(spec, home),
        "data": home.data,
        "pidfile": home.pidfile,
        "log": spec.path_setting("logfile", home.ports["client"]) or home.log,
        "notify": home.notify,
        "password": password.reveal() if password is not None else "",
        "replication_user": replication.user if replication is not None and replication.user != DEFAULT else "",
        "replication_password": replication.password.reveal() if replication is not None else "",
        "users": user_lines,
        "modules": [*load_lines(spec.modules)],
        "live": servers.live,
        "settings": tuple(settings.items()),
    }
    return render("server/node.conf.j2", values)


def bind_line(spec: ClusterSpec, home: Home) -> str:
    """The line `bind` of a server or a Sentinel."""
    return " ".join(("bind", *map(quote, spec.listeners.words(home.address))))


def is_only_on_loopback(spec: ClusterSpec, home: Home) -> bool:
    """Whether protected mode can stay on without a password. It then accepts only connections from the same host."""
    return is_loopback(home.address) and not spec.listeners.beyond_loopback


def _socket_settings(spec: ClusterSpec, home: Home) -> list[tuple[str, str]]:
    values = {name: spec.setting(name, "") for name in SOCKET_SETTINGS}
    values["unixsocket"] = spec.path_setting("unixsocket", home.ports["client"])
    return [(name, value) for name, value in values.items() if value]


def tls_values(spec: ClusterSpec, home: Home) -> dict[str, object]:
    """The TLS values for the templates of configuration files; empty without TLS."""
    if spec.tls is None:
        return {}
    return {
        "ca": home.ca,
        "certificate": home.certificate,
        "key": home.key or home.certificate,
        "auth_clients": spec.tls.auth_clients.value,
        "port": home.ports.get("tls", home.ports["client"]),
        "plain": spec.tls.plain,
        "certificate_users": spec.tls.certificate_users,
        "peer_name": spec.tls.peer_name,
    }


def _is_ip(address: str) -> bool:
    try:
        ip_address(address)
    except ValueError:
        return False
    return True


def is_loopback(address: str) -> bool:
    """Whether the address can only be reached from the same machine."""
    return ip_address(address).is_loopback if _is_ip(address) else address == "localhost"
