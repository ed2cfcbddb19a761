"""What the loss of one host, rack or zone would do, given the placement and the settings. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from shardwright.members.replication.failure_levels import FEWEST_DOMAINS, Label, labelled_levels
from shardwright.members.replication.zones import ZoneLoss, losses_text, primary_zone
from shardwright.model.placement import DomainLoss
from shardwright.model.wording import count
from shardwright.modes.sentinel.topology import Topology
from shardwright.server.limits import replicas_to_write


def domain_losses(topology: Topology) -> Iterator[DomainLoss]:
    """For each level at which all seats have a label: whether the deployment survives the loss of any one domain."""
    serverless = (seat for seat in topology.serverless if not seat.leaving)
    for level, label, domains in labelled_levels(replace(topology, nodes=(*topology.nodes, *serverless))):
        fatal = {domain: why for domain in domains if (why := fatal_loss(topology, label, domain))}
        if fatal:
            names, reasons = ", ".join(fatal), "; ".join(dict.fromkeys(fatal.values()))
            text = f"the deployment would not survive the loss of {level} {names}: {reasons}"
            if level == "zone":
                text += losses_text({zone: _zone_loss(topology, zone, is_fatal=zone in fatal) for zone in domains})
            is_avoidable = len(domains) >= FEWEST_DOMAINS and not (level == "zone" and primary_zone(topology))
            yield DomainLoss(level, False, text, _what_survives(topology, level, len(domains)), is_avoidable)
        else:
            text = f"any one {level} of {len(domains)} may be lost: the others elect a primary, and it accepts writes"
            yield DomainLoss(level, True, text)


def _what_survives(topology: Topology, level: str, domains: int) -> str:
    if len(topology.nodes) - 2 < replicas_to_write(dict(topology.settings)):
        return "add a replica, or lower min-replicas-to-write"
    if domains < FEWEST_DOMAINS:
        return f"use three or more {level}s, with a Sentinel in each"
    if topology.votes_needed > (majority := topology.voters // 2 + 1):
        return f"lower sentinel.quorum to {majority}"
    return f"use an odd number of Sentinels, and spread them and the servers evenly over the {level}s"


def _zone_loss(topology: Topology, zone: str, *, is_fatal: bool) -> ZoneLoss:
    """Assumes the worst: that the primary is in this zone."""
    if all(seat.zone == zone for seat in topology.nodes):
        return ZoneLoss.LOSES_SHARD
    if sum(seat.zone != zone for seat in topology.sentinels) < topology.votes_needed:
        return ZoneLoss.NEEDS_PROMOTION
    return ZoneLoss.STOPS_WRITES if is_fatal else ZoneLoss.SURVIVED


def fatal_loss(topology: Topology, label: Label, domain: str) -> str:
    """Why the deployment would not survive the loss of the domain; empty if it would."""
    servers = sum(label(seat) != domain for seat in topology.nodes)
    sentinels = sum(label(seat) != domain for seat in topology.sentinels)
    everyone = topology.voters
    if not servers:
        return "all servers run there" if sentinels else "everything runs there"
    needed = topology.votes_needed
    if sentinels < needed:
        return f"a failover needs {needed} of {everyone} Sentinels, and {sentinels} would be left"
    if servers - 1 < (least := replicas_to_write(dict(topology.settings))):
        return f"min-replicas-to-write is {least}, and {count(servers - 1, 'replica')} would be left"
    return ""
