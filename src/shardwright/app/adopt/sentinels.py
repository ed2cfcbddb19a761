"""Makes the spec for running Sentinels and their servers, or for a standalone server that should get Sentinels.

A standalone server becomes the last host, after three new ones. So these get the Sentinels, and its own host needs no
change.
"""

from __future__ import annotations

import math
from collections import Counter
from ipaddress import ip_address
from pathlib import Path

from shardwright.app.adopt.adopted_spec import AdoptedSpec, access_findings, adopted_engine
from shardwright.app.environment import Environment
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.errors import PlanError
from shardwright.model.endpoint import host_port
from shardwright.model.plan import Plan
from shardwright.model.run import Command
from shardwright.model.secret import Secret
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import OWN_DEFAULTS
from shardwright.modes.settings.adopt_settings import adopted_settings
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.server.modules import as_entries
from shardwright.spec.model import ClusterSpec, Domain, HostSpec, Mode, Security, SentinelSpec
from shardwright.spec.sentinel import PORT_DISTANCE


def sentinel_spec(name: str, state: State, password: Secret | None) -> AdoptedSpec:
    """Return the spec that describes `state`, the result of `discover`.

    Raises:
        PlanError: ``adopt-engine``, ``adopt-tls``, ``adopt-layout``.
    """
    _refuse(state)
    hosts = _hosts(state) if state.sentinels else _with_new_hosts(state)
    settings = adopted_settings(state.servers, OWN_DEFAULTS if state.sentinels else ())
    local = all(ip_address(host.address).is_loopback for host in hosts)
    servers = sum(len(host.ports) for host in hosts)
    spec = ClusterSpec(
        name=name,
        mode=Mode.SENTINEL,
        engine=adopted_engine([*state.servers.values()]),
        shards=1,
        replicas=servers - 1,
        hosts=hosts,
        settings=settings.settings,
        persistence=settings.persistence,
        modules=as_entries(view.modules for view in state.servers.values()),
        security=Security(password, open=password is None and not local),
        spread=Domain.HOST if servers == len(hosts) else Domain.NONE,
        sentinel=_options(state) if state.sentinels else None,
    )
    return AdoptedSpec(spec, (*settings.findings, *(access_findings(spec, ()) if state.sentinels else ())))


def first_sentinel_plan(spec: ClusterSpec) -> Plan:
    """Return what an apply of `spec` would do. Asks the servers, and raises the errors of `Mode.preview_plan`."""
    session = Session(Environment(Path(), spec), HostsPlatform(), Request(Command.PLAN))
    with session.context() as context:
        return session.mode.preview_plan(context).made


def _refuse(state: State) -> None:
    views = state.servers.values()
    if len({view.product for view in views}) > 1:
        raise PlanError(
            "adopt-engine",
            "the servers are Redis and Valkey, wanted one product",
            hint="finish the migration; then adopt again",
        )
    if tls := [str(seat) for seat, view in state.servers.items() if view.settings.get("tls-port", "0") != "0"]:
        raise PlanError("adopt-tls", f"{', '.join(tls)} use TLS", hint="it can't be adopted yet")
    beside = sorted((view.at[0], view.port + PORT_DISTANCE) for view in views)
    if apart := [str(seat) for seat, view in state.sentinels.items() if view.at not in beside]:
        wanted = ", ".join(host_port(*at) for at in beside)
        text = f"Sentinels run at {', '.join(apart)}; wanted each beside a server: {wanted}"
        raise PlanError("adopt-layout", text, hint="move them, or add a replica beside each; then adopt again")


def _hosts(state: State) -> tuple[HostSpec, ...]:
    """One host for each address. Servers with a Sentinel come first, because a spec puts Sentinels on its first servers."""
    watching = {(view.at[0], view.at[1] - PORT_DISTANCE) for view in state.sentinels.values()}
    ports: dict[str, list[int]] = {}
    for address, port in sorted((view.at for view in state.servers.values()), key=lambda at: at not in watching):
        ports.setdefault(address, []).append(port)
    return tuple(HostSpec(f"h{n}", address, tuple(ports[address])) for n, address in enumerate(ports, 1))


def _with_new_hosts(state: State) -> tuple[HostSpec, ...]:
    """The new hosts have example addresses."""
    ((address, port),) = (view.at for view in state.servers.values())
    ip = ip_address(address)
    if ip.is_loopback:
        text = f"{host_port(address, port)} is a standalone server on loopback; wanted an address that new hosts reach"
        raise PlanError("adopt-layout", text, hint="name it by its address in your network")
    example = "192.0.2." if ip.version == 4 else "2001:db8::"
    new = (HostSpec(f"new{n}", f"{example}{n}", (port,)) for n in (1, 2, 3))
    return (*new, HostSpec("old", address, (port,)))


def _options(state: State) -> SentinelSpec:
    """The options that most Sentinels have. Times are rounded up to seconds."""

    def usual(option: str) -> str:
        return Counter(watch.options[option] for watch in state.watches.values()).most_common(1)[0][0]

    return SentinelSpec(
        primary_name=usual("name"),
        count=len(state.sentinels),
        quorum=int(usual("quorum")),
        down_after=math.ceil(int(usual("down-after-milliseconds")) / 1000),
        failover_timeout=math.ceil(int(usual("failover-timeout")) / 1000),
        parallel_syncs=int(usual("parallel-syncs")),
    )
