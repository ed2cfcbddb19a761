"""`proxies`: haproxy beside each server. It routes clients without Sentinel support to the primary."""

from __future__ import annotations

from functools import partial

from shardwright.model.endpoint import host_port
from shardwright.model.process import Home, Process, ProcessFile, beside
from shardwright.modes.sentinel.topology import PROXY, SENTINEL, Topology
from shardwright.rendering import render
from shardwright.spec.model import ClusterSpec
from shardwright.spec.sentinel import PORT_DISTANCE

CLIENTS = 10_000
"""How many clients a proxy takes at least: the default of `maxclients`."""


def proxies(spec: ClusterSpec, topology: Topology) -> tuple[Process, ...]:
    """The proxy on each seat; empty if `spec` has none."""
    if spec.haproxy is None:
        return ()
    script = ProcessFile("conf", partial(_start_script, spec, topology), secret=spec.security.closed)
    return (Process(PROXY, "haproxy", {"clients": spec.haproxy.port_offset}, (script,), ready="clients", sidecar=True),)


def _start_script(spec: ClusterSpec, topology: Topology, home: Home) -> str:
    """The script that writes the configuration of haproxy, checks it and starts haproxy."""
    assert spec.haproxy is not None
    login = spec.security.sidecar_login
    places = {seat: home.peers[seat.name] for seat in topology.all_servers}
    serverless = {seat: home.peers[seat.name] for seat in topology.serverless}
    watching = {*topology.sentinels}
    values = {
        "cluster": spec.name,
        "run": home.data,
        "program": spec.haproxy.program,
        "listen": host_port(spec.haproxy.address(home.address), home.ports["clients"]),
        "any_address": spec.kubernetes is not None,  # a pod may have IPv4, IPv6 or both
        "port": home.ports["clients"],
        "clients": max(CLIENTS, int(dict(spec.settings).get("maxclients", 0))),
        "login": _resp("AUTH", login.user, login.password.reveal()) if login else "",
        "ask_role": _resp("INFO", "replication"),
        "ask_primary": _resp("SENTINEL", "GET-MASTER-ADDR-BY-NAME", topology.primary_name),
        "majority": len(watching) // 2 + 1,
        "servers": [
            {"name": seat.name, "address": host_port(home.route(host), port), "named": _resp(host, str(port))}
            for seat, (host, port) in places.items()
        ],
        "sentinels": [
            host_port(home.route(host), port + PORT_DISTANCE)
            for seat, (host, port) in (places | serverless).items()
            if beside(seat, SENTINEL) in watching
        ],
    }
    return render("sidecar/haproxy.sh.j2", values)


def _resp(*words: str) -> str:
    """A RESP array of strings, in hexadecimal: a command, or the reply to one."""
    parts = [f"*{len(words)}\r\n".encode()]
    parts += [b"$%d\r\n%b\r\n" % (len(word.encode()), word.encode()) for word in words]
    return b"".join(parts).hex()
