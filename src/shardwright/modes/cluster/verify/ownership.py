"""Checks that every slot has exactly one owner in every node's view, and that no slot is open."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.slots import SLOT_COUNT
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.spares import idle_members
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.survivors import lost_owners
from shardwright.modes.cluster.topology import Topology

UNEVEN = 0.1
"""Share of its quota by which a shard may differ without a warning."""


def ownership(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    """Report slots that are uncovered, disputed or open, nodes that do not serve, uneven shards, and shared epochs."""
    problems = [*_owners(state), *_not_serving(topology, state)]
    yield from problems
    if not problems and _all_asked(topology, state) and state.agreed and not any(s.slots for s in state.strangers):
        yield Finding(
            "slots-served", Severity.OK, topology.name, f"all {SLOT_COUNT:,} slots have one owner, in every node's view"
        )
    yield from _open(state)
    yield from _quotas(topology, state)
    yield from _epochs(state)


def _all_asked(topology: Topology, state: ClusterState) -> bool:
    return bool(state.nodes) and all(node in state.nodes for node in topology.nodes)


def lost_shards(state: ClusterState) -> Iterator[Finding]:
    """Report slots whose data no server is known to have. The use case adds the backup to the hint."""
    for owner in lost_owners(state):
        text = f"the owner of the slots {owner.slots} has failed, and no reachable server has a copy"
        hint = f"if a disk still has this data, bring its host back, and start its server:  {DEPLOY_LINE}"
        yield Finding(HazardKind.LOSES_SHARD, Severity.ERROR, str(owner.slots), text, hint)


def _owners(state: ClusterState) -> Iterator[Finding]:
    uncovered = state.uncovered
    if uncovered:
        yield Finding(
            "slots-uncovered",
            Severity.ERROR,
            str(uncovered),
            f"{len(uncovered):,} of {SLOT_COUNT:,} slots have no owner",
            "start the servers that do not answer: they may own these slots"
            if state.silences
            else "run the deploy again: it assigns them",
        )
    for dispute in state.disputes:
        who = " and ".join(map(str, dispute.claimants))
        yield Finding(
            "slots-claimed-twice",
            Severity.ERROR,
            str(dispute.slots),
            f"the slots {dispute.slots} are claimed by {who}",
            "compare both nodes",
        )


def _not_serving(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    for node in (*topology.nodes, *idle_members(topology, state)):
        seen = state.nodes.get(node)
        if seen is not None and not seen.view.cluster_ok:
            message = f"{node.name} reports that the cluster is not ok and refuses commands"
            yield Finding("node-not-serving", Severity.ERROR, node.name, message, "look at CLUSTER INFO there")


def _open(state: ClusterState) -> Iterator[Finding]:
    for slot in state.open_slots:
        ends = f"{slot.source or 'nobody'} -> {slot.target or 'nobody'}"
        yield Finding(
            "slot-open",
            Severity.ERROR,
            str(slot.slot),
            f"slot {slot.slot} is marked as migrating: {ends}",
            "run a deploy: it closes the slot",
        )


def _quotas(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    for shard in topology.shards:
        owned = sum(len(state.nodes[n].slots) for n in shard.members if n in state.nodes)
        if owned and abs(owned - shard.quota) > shard.quota * UNEVEN:
            message = f"{shard.name} owns {owned:,} slots, its quota is {shard.quota:,}"
            yield Finding(
                "slots-uneven",
                Severity.WARNING,
                shard.name,
                message,
                f"shardwright plan {ENVIRONMENT}  shows what would move; then deploy at a quiet time",
            )


def _epochs(state: ClusterState) -> Iterator[Finding]:
    owners = [node for node in state.nodes.values() if node.role is Role.PRIMARY and node.slots]
    for epoch, count in Counter(node.view.myself.epoch for node in owners).items():
        if count > 1:
            who = ", ".join(str(node.seat) for node in owners if node.view.myself.epoch == epoch)
            message = f"{count} primaries share configuration epoch {epoch}"
            yield Finding(
                "epoch-shared",
                Severity.WARNING,
                who,
                message,
                f"the nodes resolve this themselves; a little later: shardwright verify {ENVIRONMENT}",
            )
