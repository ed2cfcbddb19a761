"""Checks that all nodes answer, that they know each other, and that no other node is in the cluster."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.errors import choices
from shardwright.members.replication.silence_remedies import remedy
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import listed
from shardwright.modes.cluster.domain_losses import owner_count, owners_gone, votes_missing
from shardwright.modes.cluster.foreign_members import parting_hint, who_owns_slots
from shardwright.modes.cluster.spares import counts_spares, idle_members, silent_spare
from shardwright.modes.cluster.state import ClusterState, StrangerState
from shardwright.modes.cluster.survivors import heir_of
from shardwright.modes.cluster.topology import Topology

_FALSE_FAILOVER = "one broken link can make this engine replace a healthy primary, and lose its writes"


def membership(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    """Report silent nodes, shared IDs, unknown members, missing peers or links, old addresses, and differing views."""
    problems = [
        *_silent(topology, state),
        *_voters(topology, state),
        *_duplicates(state),
        *_strangers(topology, state),
        *_spares(topology, state),
        *_acquaintance(topology, state),
    ]
    yield from problems
    if not problems:
        yield Finding("all-nodes-know-all", Severity.OK, topology.name, f"{len(state.nodes)} nodes, each linked to all")
    if state.agreed and not state.silences:
        yield Finding("views-agree", Severity.OK, topology.name, "all nodes agree on members, roles and slot owners")
    elif not state.agreed:
        yield Finding(
            "views-differ",
            Severity.ERROR,
            topology.name,
            "the nodes disagree on members, primaries or slot owners",
            f"after a node timeout: shardwright verify {ENVIRONMENT}  If it persists, compare their CLUSTER NODES",
        )


def _silent(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    for node in topology.nodes:
        if node in state.nodes:
            continue
        silence = state.silences.get(node)
        why = f"{silence.reason}: {silence.detail}" if silence else "was not asked"
        where = f" at {silence.at}" if silence and silence.at else ""
        yield Finding(
            "node-silent", Severity.ERROR, node.name, f"{node} did not answer{where} ({why})", remedy(silence)
        )


def _voters(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    """Report a lost majority of primaries. Without a majority, no replica ever takes over."""
    missing, gone = votes_missing(state), owners_gone(state)
    if missing:
        places = ", ".join(f"{s.address or 'no address'}:{s.port}" for s in gone)
        message = f"{len(gone)} of {owner_count(state)} primaries are gone ({places}): no replica can be elected"
        hint = choices(
            f"bring back at least {missing} of them with their data: the others then fail over",
            f"if they stay down, see which replicas can take over, and what that would lose:  {DEPLOY_LINE}",
        )
        if heirs := [heir.seat for owner in gone if (heir := heir_of(state, owner))]:
            hint = f"new servers have replaced the primaries. To promote {listed(heirs)}:  {DEPLOY_LINE}"
        yield Finding("majority-lost", Severity.ERROR, topology.name, message, hint)


def _duplicates(state: ClusterState) -> Iterator[Finding]:
    for node_id, places in state.duplicates:
        where = " and ".join(map(str, places))
        yield Finding(
            "duplicate-node-id",
            Severity.ERROR,
            where,
            f"{where} have the same node ID {node_id[:8]}",
            "stop the clone",
        )


def _strangers(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    silent = {(silence.address, silence.port) for silence in state.silences.values()}
    strangers = [stranger for stranger in state.strangers if (stranger.address, stranger.port) not in silent]
    if topology.down:  # the report names them as missing
        strangers = [stranger for stranger in strangers if stranger.slots]
    spares = {stranger.id: finding for stranger in strangers if (finding := _unseen_spare(state, stranger))}
    yield from spares.values()
    strangers = [stranger for stranger in strangers if stranger.id not in spares]
    running = [stranger for stranger in strangers if not stranger.dead]
    hint = parting_hint(running)
    if len(running) > 1:
        yield Finding("unknown-member", Severity.ERROR, topology.name, who_owns_slots(state, running), hint)
    for stranger in strangers:
        dead = stranger.dead
        where = f"{stranger.address or 'no address'}:{stranger.port}"
        yield Finding(
            "dead-member" if dead else "unknown-member",
            Severity.WARNING if dead and not stranger.slots else Severity.ERROR,
            where,
            f"{len(stranger.known_by)} of our nodes list {stranger.id[:8]} at {where}, which is not in cluster.yml"
            + (" (dead)" if dead else ""),
            "run a deploy: all nodes then forget it" if dead else hint,
        )


def _unseen_spare(state: ClusterState, stranger: StrangerState) -> Finding | None:
    """A warning if this node is a silent spare, or may be one that has left `cluster.yml` and still runs."""
    if (seat := silent_spare(state, stranger)) is not None:
        silence = state.absent[seat]
        message = f"the spare {seat} did not answer ({silence.reason}: {silence.detail}), so it redirects no clients"
        return Finding("node-silent", Severity.WARNING, seat.name, message, remedy(silence))
    if stranger.dead or not stranger.may_be_spare:
        return None
    where = f"{stranger.address}:{stranger.port}"
    message = f"{where} is a member without slots that is not in cluster.yml, so it gets no new passwords or upgrades"
    if counts_spares(state):
        message += f", and {_FALSE_FAILOVER}"
    hint = f"stop that server; then  shardwright deploy {ENVIRONMENT}  forgets it"
    return Finding("unknown-member", Severity.WARNING, where, message, hint)


def _spares(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    idle = idle_members(topology, state)
    must_stop = bool(topology.spares) and counts_spares(state)
    for node in topology.spares:
        seen = state.nodes.get(node)
        if node in idle and must_stop:
            message = f"the spare {node.name} is a member, so {_FALSE_FAILOVER}"
            hint = f"shardwright deploy {ENVIRONMENT}  stops it"
            yield Finding("spare-in-cluster", Severity.WARNING, node.name, message, hint)
        elif seen is not None and node not in idle and (seen.slots or not node.redirects):
            message = (
                f"cluster.yml does not need {node.name}, which is a {seen.role.value} with {len(seen.slots):,} slots"
            )
            hint = "run a deploy: it moves the slots away and takes the node out of its shard"
            severity = Severity.ERROR if seen.slots else Severity.WARNING
            yield Finding("spare-in-cluster", severity, node.name, message, hint)
        view = state.resting.get(node)
        if view is None or node.redirects:
            continue
        if node.leaving or (must_stop and node.stays_as_spare and (view.has_refused_clients or view.offset)):
            what = "leaving" if node.leaving else "a spare"
            message = f"{node.name} is {what}, but still answers as an empty cluster, so clients that know it may fail"
            hint = (
                f"if a service of your own runs it, stop and disable that; otherwise: shardwright deploy {ENVIRONMENT}"
            )
            yield Finding("spare-refuses-clients", Severity.WARNING, node.name, message, hint)
        elif node.stays_as_spare and view.has_refused_clients:
            message = f"the spare {node.name} is outside the cluster, and has answered clients with CLUSTERDOWN"
            hint = f"shardwright deploy {ENVIRONMENT}  lets it redirect them, if it is empty and runs the cluster's version"
            yield Finding("spare-refuses-clients", Severity.WARNING, node.name, message, hint)


def _acquaintance(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    names = {state.nodes[n].id: n.name for n in topology.nodes if n in state.nodes}
    for node in topology.nodes:
        seen = state.nodes.get(node)
        if seen is None:
            continue
        others = names.keys() - {seen.id}
        for code, ids, text, hint in (
            ("node-unknown", others - seen.knows, "does not know", "run a deploy: it introduces them"),
            (
                "address-differs",
                others & seen.misplaced,
                "has a stale or wrong address for",
                "check cluster-announce-ip",
            ),
            (
                "link-down",
                (others & seen.cut) - seen.misplaced,
                "has no working bus link to",
                f"open the bus port in both directions; then: shardwright verify {ENVIRONMENT}",
            ),
        ):
            if ids:
                found = ", ".join(sorted(names[i] for i in ids))
                yield Finding(code, Severity.ERROR, node.name, f"{node.name} {text} {found}", hint)
