"""`try_rules`: finds the bus links that new firewall rules would break, before these rules are in force.

A link counts only if it fails during the trial, and works right after it. So a link that was broken before is no reason
against the rules.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.changes.batch_limits import LOOK_SECONDS
from shardwright.platforms.hosts.control.bus_prober import NO_MEANS, probe_timeout
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.prove_firewall import Place, blocked_places
from shardwright.platforms.hosts.firewall import trial
from shardwright.platforms.hosts.firewall.rules import Rules
from shardwright.ports import Shell

SPARE_SECONDS = 35
"""For the round trips around the connections. After that, the kernel ends the trial."""


@dataclass(frozen=True, slots=True)
class BrokenLinks:
    """The names of the `sources` that the rules of `host` would cut off, and the addresses that they have `dropped`."""

    host: HostInspection
    sources: tuple[str, ...]
    dropped: tuple[str, ...]


def try_rules(
    shell: Shell, members: Sequence[HostInspection], targets: Sequence[tuple[HostInspection, Rules]]
) -> list[BrokenLinks]:
    """Connect from all `members` to one bus port of each target, while it has its rules on trial.

    Raises:
        ObservationError: a script could not be run.
    """
    places = {host.spec.name: (host.spec.announced, rules.bus_ports[0]) for host, rules in targets}
    seconds = probe_timeout(places) + SPARE_SECONDS

    def start(target: tuple[HostInspection, Rules]) -> None:
        host, rules = target
        script = trial.start_script(host.blueprint_and_state[0], rules, seconds)
        if not (output := shell.change(host.spec, script, seconds=LOOK_SECONDS)).ok:
            host.warn("firewall-not-probed", f"its new rules could not be tried: {' '.join(output.errors[:1])}")

    def end(host: HostInspection) -> tuple[str, ...]:
        script = trial.end_script(host.blueprint_and_state[0])
        return trial.dropped_sources(shell.change(host.spec, script, seconds=LOOK_SECONDS).lines)

    hosts = [host for host, _ in targets]
    try:
        run_parallel(start, targets)
        failed = run_parallel(lambda source: _blocked(shell, source, _places_of_peers(source, places)), members)
    finally:
        dropped = dict(zip(places, run_parallel(end, hosts), strict=True))

    def only_in_trial(tried: tuple[HostInspection, set[str]]) -> set[str]:
        source, names = tried
        doubtful = {name: places[name] for name in names if dropped[name]}
        return doubtful.keys() - _blocked(shell, source, doubtful)

    cut = run_parallel(only_in_trial, list(zip(members, failed, strict=True)))
    broken = []
    for host in hosts:
        sources = tuple(source.spec.name for source, names in zip(members, cut, strict=True) if host.spec.name in names)
        if sources:
            broken.append(BrokenLinks(host, sources, dropped[host.spec.name]))
    return broken


def _places_of_peers(source: HostInspection, places: Mapping[str, Place]) -> dict[str, Place]:
    """The servers of one host are linked, too, and behind NAT that link leaves the host."""
    has_several = len(source.blueprint_and_state[0].servers) > 1
    return {name: place for name, place in places.items() if name != source.spec.name or has_several}


def _blocked(shell: Shell, source: HostInspection, places: Mapping[str, Place]) -> set[str]:
    closed = blocked_places(shell, source.spec, places.values())
    if closed is None:
        source.warn(
            "firewall-not-probed", f"the firewalls of the other hosts could not be tried from there: {NO_MEANS}"
        )
    return {name for name, place in places.items() if place in (closed or ())}
