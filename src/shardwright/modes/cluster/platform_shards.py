"""Keeps the shards that a platform has fixed, as a StatefulSet does, and checks their failure domains."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from shardwright.errors import PlanError, Problem, SpecError
from shardwright.model.seat import Seat
from shardwright.modes.cluster.topology import Topology
from shardwright.spec.failure_domains import domain_of
from shardwright.spec.model import Domain


def fixed_members(seats: Iterable[Seat], shards: int, size: int) -> dict[str, list[Seat]]:
    """The first `shards` fixed shards by name, each with its first `size` seats in order.

    Raises:
        SpecError: ``not-enough-instances``.
    """
    found: dict[str, list[Seat]] = {}
    for seat in sorted(seats):
        if seat.shard:
            found.setdefault(seat.shard, []).append(seat)
    _require(len(found), shards, "shards", "see why the platform has made fewer")
    kept = {name: found[name][:size] for name in [*found][:shards]}
    for name, team in kept.items():
        _require(len(team), size, f"replicas ({name})", "see why the platform has made fewer")
    return kept


def require_apart(topology: Topology) -> None:
    """Refuse fixed shards whose members share a failure domain. If their zones are unknown, compare their hosts.

    Raises:
        PlanError: ``seats-together``.
    """
    spread = Domain(topology.spread)
    for shard in topology.shards:
        team = sorted(seat for seat in shard.members if seat.shard and seat.host)
        if spread is not Domain.NONE:
            _require_apart(shard.name, team, spread, spread if all(seat.zone for seat in team) else Domain.HOST)


def _require_apart(name: str, team: Iterable[Seat], spread: Domain, level: Domain) -> None:
    places = {seat: domain_of(seat.domains, level) for seat in team}
    for place, count in Counter(places.values()).items():
        if count > 1:
            names = " and ".join(seat.name for seat, there in places.items() if there == place)
            raise PlanError(
                "seats-together",
                f"{names} of {name} are in one {level.value} ({'/'.join(filter(None, place))}), and "
                f"cluster.yml says spread: {spread.value}",
                hint=f"have the platform place them apart, or choose a smaller domain than {spread.value} for spread",
            )


def _require(have: int, wanted: int, path: str, hint: str) -> None:
    if have < wanted:
        raise SpecError([Problem("not-enough-instances", path, str(have), str(wanted), hint)])
