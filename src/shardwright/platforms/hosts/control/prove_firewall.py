"""`prove_firewall`: lets the hosts connect to each other's ports. And `origin_of`, the address of this machine."""

from __future__ import annotations

import socket
from collections.abc import Callable, Sequence

from shardwright.errors import ApplyError
from shardwright.model.endpoint import host_port
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.host_blueprints import HostBlueprints
from shardwright.platforms.hosts.control.bus_prober import NO_MEANS, ports_script, probe_timeout
from shardwright.ports import Shell
from shardwright.spec.model import ClusterSpec, HostSpec, Transport

SHOWN = 5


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


def prove_firewall(
    shell: Shell,
    blueprints: HostBlueprints,
    sources: Sequence[HostSpec],
    targets: Sequence[HostSpec],
    warn: Callable[[HostSpec, str], object],
) -> None:
    """Connect from each of `sources` to the servers and Sentinels of each other host in `targets`.

    A refused connection has passed the firewall: servers open some ports only later in a deploy. `warn` is called for a
    host that has no program to connect with.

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

    def blocked_from(source: HostSpec) -> list[str]:
        others = [place for place, name in places.items() if name != source.name]
        if not others:
            return []
        lines = shell.read(source, ports_script(others), seconds=probe_timeout(others)).lines
        if "end" not in lines:
            warn(source, f"the firewalls of the other hosts could not be tried from there: {NO_MEANS}")
        rows = (line.split("\t") for line in lines if line.startswith("closed\t"))
        return [
            f"{source.name} to {host_port(address, int(port))} ({reason})"
            for _, address, port, reason in rows
            if "refused" not in reason
        ]

    if blocked := [text for texts in run_parallel(blocked_from, sources) for text in texts]:
        more = f"; and {len(blocked) - SHOWN} more" if blocked[SHOWN:] else ""
        raise ApplyError(
            "firewall-blocks-member",
            f"hosts of the cluster can't connect to each other: {'; '.join(blocked[:SHOWN])}{more}",
            hint="if hosts connect from other addresses than their own in cluster.yml (ip route get ADDRESS), add these "
            "to firewall.members. Otherwise open the ports in the firewall or security group that blocks them. Then run "
            "the same command again",
        )
