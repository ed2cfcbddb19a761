"""Checks which failure domains the cluster can lose, by simulating the loss of each host, rack and zone.

The cluster survives if every shard keeps a member elsewhere that may take over, a majority of the primaries is left to
elect it, and the new primary has enough replicas to accept writes. The first and the last depend on the servers'
current settings.

If the topology can't survive a loss at all (one host, two zones), that is only information, not an error. It is an
error if members of a shard share a domain that `spread` keeps apart.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from shardwright.members.replication.failure_levels import LEVELS, Label, labelled_levels
from shardwright.members.replication.older_replicas import newer_members
from shardwright.members.replication.zones import ZoneLoss, losses_text, outside_findings, primary_zone
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.modes.cluster.domain_losses import best_leading, fatal_domains, what_survives
from shardwright.modes.cluster.shard_copies import electable_copies, leading_nodes, live_copies
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.two_zones import is_in_one_zone, with_mixed_zones
from shardwright.server.limits import replicas_to_write


def survival(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    """For each level of failure domains with labels, report whether the cluster survives the loss of any one domain."""
    leading = leading_nodes(topology, state)
    copies = electable_copies(topology, state)
    best = best_leading(topology)
    views = state.views
    newer = {seat for shard in topology.shards for seat in newer_members(shard.members, views)} - {*leading.values()}
    yield from shared_domains(topology)
    yield from _shards_in_one_zone(topology)
    zone = primary_zone(topology)
    for shard in topology.shards:
        if shard.name in leading:
            yield from outside_findings(zone, shard.name, leading[shard.name], shard.members)
    for level, label, domains in labelled_levels(topology):
        lost = fatal_domains(copies, leading.values(), label, domains)
        possible = not fatal_domains([shard.members for shard in topology.shards], best, label, domains)
        if level == "zone" and primary_zone(topology):  # the user wants the primaries together
            possible = False
        stops = _stopping_writes(topology, state, label, [d for d in domains if d not in lost])
        if stops:
            yield _refusing(level, stops)
        if lost or not stops:
            finding = _finding(topology, level, len(domains), lost, possible)
            # All copies are there, but a deploy does not move the primaries to where they should be.
            if lost and possible and newer and not fatal_domains(copies, best, label, domains):
                hint = "upgrade the older servers, then deploy: until then, the newer ones stay replicas"
                finding = replace(finding, severity=Severity.WARNING, hint=hint)
            elif lost and possible and _is_asked_for(topology, leading, copies, label, domains):
                hint = f"to spread the primaries again:  {DEPLOY_LINE}"
                finding = replace(finding, severity=Severity.WARNING, hint=hint)
            if lost and level == "zone":
                losses = _zone_losses(live_copies(topology, state), domains, lost, stops)
                finding = replace(finding, message=finding.message + losses_text(losses))
            yield finding


def _is_asked_for(
    topology: Topology,
    leading: Mapping[str, Seat],
    copies: Sequence[Iterable[Seat]],
    label: Label,
    domains: Iterable[str],
) -> bool:
    """Whether the primaries that the user has chosen are the only reason why a domain must not fail."""
    is_chosen = bool(topology.asked_primaries) and topology.asked_primaries <= {*leading.values()}
    return is_chosen and not fatal_domains(copies, best_leading(topology), label, domains)


def _zone_losses(
    shards: Sequence[Sequence[Seat]], zones: Sequence[str], fatal: Sequence[str], stopping: Sequence[str]
) -> dict[str, ZoneLoss]:
    """`shards` has the members of each shard that have its current data."""
    losses = dict.fromkeys(zones, ZoneLoss.SURVIVED)
    losses |= dict.fromkeys(stopping, ZoneLoss.STOPS_WRITES)
    losses |= dict.fromkeys(fatal, ZoneLoss.NEEDS_PROMOTION)
    for members in shards:
        if is_in_one_zone(members):
            losses[members[0].zone] = ZoneLoss.LOSES_SHARD
    return losses


def _shards_in_one_zone(topology: Topology) -> Iterator[Finding]:
    """Warn of shards that could have a member in a second zone."""
    if topology.spread == "zone":  # then it is an error
        return
    mixed = with_mixed_zones(topology, [shard.primary for shard in topology.shards])
    for shard, better in zip(topology.shards, mixed.shards, strict=True):
        if is_in_one_zone(shard.members) and not is_in_one_zone(better.members):
            text = f"all members of {shard.name} are in zone {shard.primary.zone}, though another zone has room"
            hint = f"shardwright deploy {ENVIRONMENT} --rebalance-replicas  swaps replicas; each needs a full sync"
            yield Finding("domain-shared", Severity.WARNING, shard.name, text, hint)


def _stopping_writes(topology: Topology, state: ClusterState, label: Label, domains: Iterable[str]) -> tuple[str, ...]:
    """The domains whose loss leaves a shard with too few replicas to accept writes."""
    wanted = {seat: replicas_to_write(node.view.settings) for seat, node in state.nodes.items()}
    if not any(wanted.values()):
        return ()
    copies = live_copies(topology, state)

    def refuses(left: Sequence[Seat]) -> bool:
        return any(len(left) - 1 < wanted[seat] for seat in left)

    return tuple(d for d in domains if any(refuses([n for n in members if label(n) != d]) for members in copies))


def _refusing(level: str, lost: tuple[str, ...]) -> Finding:
    names = ", ".join(lost)
    message = (
        f"after the loss of {level} {names}, a shard would refuse writes: min-replicas-to-write asks for more replicas "
        "than would be left"
    )
    hint = "raise `replicas` in cluster.yml, or lower min-replicas-to-write"
    return Finding(f"{level}-loss-stops-writes", Severity.WARNING, names, message, hint)


def _finding(topology: Topology, level: str, count: int, lost: tuple[str, ...], possible: bool) -> Finding:
    if not lost:
        message = f"any one {level} of {count} may fail: each shard keeps a member, and a majority of primaries remains"
        return Finding(f"{level}-loss-survived", Severity.OK, topology.name, message)
    names = ", ".join(lost)
    message = f"the cluster would not survive the loss of {level} {names}"
    hint = (
        "bring back unreachable or disconnected servers, and allow failover (cluster-replica-no-failover no); then  "
        f"shardwright deploy {ENVIRONMENT}  spreads the primaries by failover"
        if possible
        else what_survives(topology, level, count)
    )
    cordoned = sorted({node.host for shard in topology.shards for node in shard.members if node.cordoned})
    if cordoned and not possible:
        hint = f"finish the drain of {', '.join(cordoned)}, or uncordon; and {hint}"
    return Finding(f"{level}-loss-fatal", Severity.ERROR if possible else Severity.INFO, names, message, hint)


def shared_domains(topology: Topology) -> Iterator[Finding]:
    """Report shards with several members in a domain that `spread` keeps apart."""
    label = dict(LEVELS).get(topology.spread)
    if label is None:
        return
    for shard in topology.shards:
        labels = [label(node) for node in shard.members]
        twice = sorted({x for x in labels if x and labels.count(x) > 1})
        if twice:
            message = f"{shard.name} has more than one member in {topology.spread} {', '.join(twice)}"
            yield Finding(
                "domain-shared", Severity.ERROR, shard.name, message, "add hosts, or lower `spread` in cluster.yml"
            )
