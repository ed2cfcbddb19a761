"""`ShellProber`: tries to connect to bus ports from the hosts, with one script for each host.

A bus port that is blocked between two hosts, even in one direction, is the most common reason why a cluster doesn't
form, and no server reports it.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.ports import Addresses, Shell, Unreachable
from shardwright.spec.model import HostSpec

Warn = Callable[[HostSpec, str], object]
CONNECT_SECONDS = 2
PATIENCE_SECONDS = 8
"""Limit for the second try, after a timeout. On a busy host the script itself may be slow."""
AT_ONCE = 32
NOT_TRIED = "the bus ports could not be tried from there"
NO_MEANS = "no bash, python3 or nc"


class ShellProber:
    """`ports.BusProber` that runs its scripts through `shell`.

    It calls `warn` for each host that could not try any port, with the reason. With TLS, `trust` is the directory of a
    host's certificates, and a port counts as reachable only if both sides accept each other's certificate.
    With `by_address`, that certificate must have the address. Without `bus`, it tries the client ports.
    """

    def __init__(
        self,
        hosts: Sequence[HostSpec],
        addresses: Addresses,
        shell: Shell,
        warn: Warn,
        trust: str = "",
        *,
        by_address: bool = True,
        bus: bool = True,
    ) -> None:
        self._bus = bus
        self._trust = trust
        self._by_address = by_address
        self._hosts = hosts
        self._addresses = addresses
        self._shell = shell
        self._warn = warn

    def probe(self, sources: Iterable[Seat], targets: Iterable[Seat]) -> tuple[Unreachable, ...]:
        """See `ports.BusProber.probe`. A host that can't try any port adds no pairs."""
        wanted = {seat: self._addresses.endpoint(seat) for seat in sorted(set(targets))}
        if not self._bus:
            wanted = {seat: replace(at, bus_port=at.peer_port) for seat, at in wanted.items()}
        by_host: dict[str, list[Seat]] = {}
        for source in sources:
            by_host.setdefault(source.host, []).append(source)
        hosts = [host for host in self._hosts if host.name in by_host]
        found = run_parallel(lambda host: self._from(host, wanted), hosts)
        return pairs(by_host, wanted, {host.name: closed for host, closed in zip(hosts, found, strict=True)})

    def _from(self, host: HostSpec, targets: Mapping[Seat, Endpoint]) -> list[tuple[Seat, str]]:
        script, seconds = (
            probe_script(targets.values(), self._trust, by_address=self._by_address),
            probe_timeout(targets.values()),
        )
        try:
            found = closed_ports(self._shell.read(host, script, seconds=seconds).lines, targets)
        except ObservationError as error:
            if error.code != "host-left-out":
                self._warn(host, f"{NOT_TRIED}: {error.message}")
            return []
        if found is None:
            self._warn(host, f"{NOT_TRIED}: {NO_MEANS}")
        return found or []


def pairs(
    sources: Mapping[str, Sequence[Seat]],
    targets: Mapping[Seat, Endpoint],
    closed: Mapping[str, Iterable[tuple[Seat, str]]],
) -> tuple[Unreachable, ...]:
    """The pairs of servers of which the first can't reach the second.

    Args:
        sources: by host, its servers.
        targets: the address of each server that the hosts tried to reach.
        closed: by host, the servers that it could not reach, each with the reason.
    """
    return tuple(
        Unreachable(source, target, targets[target].host, targets[target].bus_port, reason, targets[target].behind_nat)
        for host, found in closed.items()
        for target, reason in found
        for source in sources[host]
        if source != target
    )


def probe_script(targets: Collection[Endpoint], trust: str = "", *, by_address: bool = True) -> str:
    """A script that tries to connect to the bus ports of `targets`.

    `trust` is the directory of the host's certificates; it is empty without TLS.
    """
    return ports_script([(at.host, at.bus_port) for at in targets], trust, by_address=by_address)


def ports_script(places: Iterable[tuple[str, int]], trust: str = "", *, by_address: bool = True) -> str:
    """Like `probe_script`, for any addresses and ports."""
    pairs = "\n".join(f"{host} {port}" for host, port in dict.fromkeys(places))
    settings = f"limit={CONNECT_SECONDS}\npatience={PATIENCE_SECONDS}\nat_once={AT_ONCE}\ntargets='{pairs}'\n"
    settings += f"trust={shlex.quote(trust)}\nby_address={'yes' if by_address else ''}\n"
    return settings + script_text("probe.sh")


def probe_timeout(targets: Collection[object]) -> float:
    """Time limit of the script, in seconds."""
    return 15 + (CONNECT_SECONDS + PATIENCE_SECONDS) * (1 + len(targets) / AT_ONCE)


def closed_ports(lines: Iterable[str], targets: Mapping[Seat, Endpoint]) -> list[tuple[Seat, str]] | None:
    """The targets that the host could not reach, each with the reason; None if it has no tool to connect with."""
    said = list(lines)
    if "end" not in said:
        return None
    places = {(at.host, str(at.bus_port)): seat for seat, at in targets.items()}
    rows = [line.split("\t") for line in said if line.startswith("closed\t")]
    return [(places[row[1], row[2]], row[3]) for row in rows if len(row) == 4 and (row[1], row[2]) in places]
