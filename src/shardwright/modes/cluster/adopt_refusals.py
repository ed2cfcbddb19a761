"""Finds reasons why a running cluster can't be described in `cluster.yml`.

Each error says what was found and how to fix it.

Part of `app.adopt.adopted_spec`. It refuses instead of guessing if the first apply would have to move, copy or delete data.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from shardwright.engines import ENGINES, Version, VersionRange, engine_of
from shardwright.errors import PlanError, SpecError
from shardwright.members.settings.adopt_settings import port_refusals
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.seat import Seat
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState, NodeState

IMPORT_INSTEAD = (
    "deploy new servers, and copy the data to them while clients write:  "
    f"shardwright import {ENVIRONMENT} --from redis://HOST:PORT  (see shardwright explain import-live)"
)
_AGAIN = "; then adopt again"


def refusals(state: ClusterState, *, encrypted: bool = False) -> Iterator[PlanError]:
    """All reasons why no `cluster.yml` can describe `state`. `encrypted`: its nodes were reached with TLS.

    If nodes are silent or the cluster is unhealthy, only these reasons are given.
    """
    broken = [*_silent(state), *_broken(state)]
    yield from broken
    if not broken:
        yield from _engine(state)
        yield from _members(state)
        yield from _addresses(state)
        yield from port_refusals(state.views, encrypted=encrypted)


def members_of(state: ClusterState) -> list[list[NodeState]]:
    """The shards, ordered by their lowest slot. Each is a list of the primary and its replicas."""
    owners = [node for node in state.nodes.values() if node.role is Role.PRIMARY and node.slots]
    owners.sort(key=lambda node: node.slots.ranges()[0])
    return [[owner, *(n for n in state.nodes.values() if n.primary_id == owner.id)] for owner in owners]


def spares_of(state: ClusterState) -> list[Seat]:
    """The nodes that only redirect clients, as those do that a shrink has emptied."""
    return [seat for seat, node in state.nodes.items() if node.idle and not state.replicas_of(node)]


def _any(state: ClusterState) -> str:
    """The address of a node, for commands in hints."""
    return str(next(iter(state.nodes), "HOST:PORT"))


def _silent(state: ClusterState) -> Iterator[PlanError]:
    gone = [f"{seat} ({silence.reason}: {silence.detail})" for seat, silence in state.silences.items()]
    known = {(silence.address, silence.port) for silence in state.silences.values()}
    gone += [
        f"{s.address or 'no address'}:{s.port}, node {s.id[:8]}"
        for s in state.strangers
        if (s.address, s.port) not in known
    ]
    if gone:
        yield PlanError(
            "adopt-member-silent",
            f"{len(gone)} members do not answer: {'; '.join(gone)}",
            hint="bring them back, or make sure that this machine reaches them at the addresses that they announce; "
            f"if one is gone for good, CLUSTER FORGET its id on every other node within a minute{_AGAIN}",
        )


def _broken(state: ClusterState) -> Iterator[PlanError]:
    found = []
    if state.uncovered:
        found.append(f"{len(state.uncovered):,} slots have no owner ({state.uncovered})")
    found += [f"slots {d.slots} are claimed by {' and '.join(map(str, d.claimants))}" for d in state.disputes]
    if state.open_slots:
        found.append(f"{len(state.open_slots)} slots are open, such as {state.open_slots[0].slot}")
    found += [f"{' and '.join(map(str, places))} share the id {i[:8]}" for i, places in state.duplicates]
    if not state.agreed and not state.silences and not found:
        found.append("its nodes disagree on members, roles or slot owners")
    if found:
        yield PlanError(
            "adopt-not-whole",
            f"the cluster is not healthy: {'; '.join(found)}",
            hint=f"repair it with the tool that created it, such as redis-cli --cluster fix {_any(state)}{_AGAIN}",
        )


def _engine(state: ClusterState) -> Iterator[PlanError]:
    runs = Counter((node.view.product, node.view.version) for node in state.nodes.values())
    text = ", ".join(f"{product} {version} on {n}" for (product, version), n in sorted(runs.items()))
    if len({product for product, _ in runs}) > 1:
        yield PlanError(
            "adopt-engine",
            f"the servers are of several products: {text}",
            hint=f"cluster.yml supports one product: finish the migration first{_AGAIN}",
        )
    elif not all(_known(product, version) for product, version in runs):
        known = ", ".join(f"{e.title} {e.series[0][0]}.{e.series[0][1]} and newer" for e in list(ENGINES.values())[:2])
        yield PlanError(
            "adopt-engine", f"the servers are {text}; shardwright supports {known}", hint=f"upgrade them{_AGAIN}"
        )


def _known(product: str, version: str) -> bool:
    try:
        series = Version.parse(version).series
        return not engine_of(product).check_range(VersionRange.parse(f"{series[0]}.{series[1]}"))
    except SpecError:
        return False


def _members(state: ClusterState) -> Iterator[PlanError]:
    teams = members_of(state)
    if len(teams) < 3:
        yield PlanError(
            "adopt-too-few-shards",
            f"{len(teams)} primaries own slots, wanted at least 3: if one of 2 fails, no majority is left",
            hint=f"add primaries: redis-cli --cluster add-node HOST:PORT {_any(state)}; give them slots: "
            f"redis-cli --cluster rebalance {_any(state)} --cluster-use-empty-masters{_AGAIN}",
        )
    placed = {node.seat for team in teams for node in team}.union(spares_of(state))
    idle = [str(seat) for seat in state.nodes if seat not in placed]
    if idle:
        yield PlanError(
            "adopt-idle-node",
            f"{', '.join(idle)} neither own slots nor replicate a node that does, and are not empty "
            "primaries without replicas; cluster.yml does not support that",
            hint="make each a replica (CLUSTER REPLICATE ID-OF-A-PRIMARY), or remove it (redis-cli --cluster del-node)"
            + _AGAIN,
        )
    yield from _uneven(teams)


def _uneven(teams: list[list[NodeState]]) -> Iterator[PlanError]:
    counts = Counter(len(team) - 1 for team in teams)
    if len(counts) < 2:
        return
    mean = sum(len(team) - 1 for team in teams) / len(teams)
    usual = max(counts, key=lambda n: (counts[n], -abs(n - mean)))
    odd = "; ".join(
        f"{team[0].seat} has {len(team) - 1} ({', '.join(str(n.seat) for n in team[1:]) or 'none'})"
        for team in teams
        if len(team) - 1 != usual
    )
    yield PlanError(
        "adopt-replicas-uneven",
        f"cluster.yml gives every shard the same number of replicas; {counts[usual]} of {len(teams)} shards have "
        f"{usual}, but {odd}",
        hint="move a replica (CLUSTER REPLICATE ID-OF-A-PRIMARY, sent to the replica), add one, or remove one "
        f"(redis-cli --cluster del-node {teams[0][0].seat} ID-OF-THE-REPLICA){_AGAIN}",
    )


def _addresses(state: ClusterState) -> Iterator[PlanError]:
    offsets = Counter(node.view.myself.bus_port - node.view.port for node in state.nodes.values())
    if len(offsets) > 1:
        text = ", ".join(f"{offset:,} on {n} nodes" for offset, n in offsets.most_common())
        yield PlanError(
            "adopt-bus-offset",
            f"bus port minus client port is not the same everywhere: {text}",
            hint=f"cluster.yml has one bus_offset: set cluster-port on the nodes that differ, and restart them{_AGAIN}",
        )
