"""`prove_firewall`: lets the hosts connect to each other's ports. And `origin_of`, the address of this machine."""

from __future__ import annotations

import socket
from collections.abc import Callable, Collection, Sequence

from shardwright.errors import ApplyError
from shardwright.model.endpoint import host_port
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.host_blueprints import HostBlueprints
from shardwright.platforms.hosts.control.bus_prober import NO_MEANS, ports_script, probe_timeout
from shardwright.ports import Shell
from shardwright.spec.model import ClusterSpec, HostSpec, Transport

SHOWN = 5
Place = tuple[str, int]
"""An address and a port."""


def origin_of(spec: ClusterSpec, host: HostSpec) -> str:
    """The address from which this machine connects to the servers of `host`, if the rules must admit it; else empty."""
    if spec.firewall is None or spec.transport is Transport.SSH or host.connect == "@local":
        return ""
    try:
        with socket.socket(socket.AF_INET6 if ":" in host.announced else socket.AF_INET, socket.SOCK_DGRAM) as route:
            route.connect((host.announced, 9))  # only chooses a route: UDP sends nothing yet
            return str(route.getsockname()[0])
    except OSError:
        return ""


def blocked_places(shell: Shell, source: HostSpec, places: Collection[Place]) -> dict[Place, str] | None:
    """The places that don't answer `source`, each with the reason; None if it has no program to connect with.

    A refused connection has passed the firewall: servers open some ports only later in a deploy.

    Raises:
        ObservationError: the script could not be run.
    """
    if not places:
        return {}
    lines = shell.read(source, ports_script(places), seconds=probe_timeout(places)).lines
    if "end" not in lines:
        return None
    rows = (line.split("\t") for line in lines if line.startswith("closed\t"))
    return {(address, int(port)): reason for _, address, port, reason in rows if "refused" not in reason}


def prove_firewall(
    shell: Shell,
    blueprints: HostBlueprints,
    sources: Sequence[HostSpec],
    targets: Sequence[HostSpec],
    warn: Callable[[HostSpec, str], object],
    excused: Callable[[], Collection[str]] = tuple,
) -> None:
    """Connect from each of `sources` to the servers and Sentinels of each other host in `targets`.

    `warn` is called for a host that has no program to connect with. After a failure, `excused` returns the names of the
    hosts between which that is no error.

    Raises:
        ApplyError: ``firewall-blocks-member``.
        ObservationError: a script could not be run.
    """
    places = {
        (host.announced, port): host.name
        for host in targets
        for instance in next(iter(blueprints.of(host).values())).instances
        for port in instance.ports
    }

    def blocked_from(source: HostSpec) -> dict[Place, str]:
        closed = blocked_places(shell, source, [place for place, name in places.items() if name != source.name])
        if closed is None:
            warn(source, f"the firewalls of the other hosts could not be tried from there: {NO_MEANS}")
        return closed or {}

    failures = run_parallel(blocked_from, sources)
    members = excused() if any(failures) else ()
    blocked = []
    for source, closed in zip(sources, failures, strict=True):
        for place, reason in closed.items():
            if source.name not in members or places[place] not in members:
                blocked.append(f"{source.name} to {host_port(*place)} ({reason})")
    if blocked:
        more = f"; and {len(blocked) - SHOWN} more" if blocked[SHOWN:] else ""
        raise ApplyError(
            "firewall-blocks-member",
            f"hosts of the cluster can't connect to each other: {'; '.join(blocked[:SHOWN])}{more}",
            hint="if hosts connect from other addresses than their own in cluster.yml (ip route get ADDRESS), add these "
            "to firewall.members. Otherwise open the ports in the firewall or security group that blocks them. Then run "
            "the same command again",
        )
