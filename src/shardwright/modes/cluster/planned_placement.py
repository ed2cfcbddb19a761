"""Shows users the placement of a topology before the first deploy, and which failures the cluster will survive.

The rules are those of `verify`: each shard must keep a member that may take over, and more than half of the primaries
must stay up. Settings in `cluster.yml` that prevent this are taken into account.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.members.replication.failure_levels import FEWEST_DOMAINS, Label, labelled_levels
from shardwright.members.replication.zones import primary_zone
from shardwright.model.placement import DomainLoss, PlacedServer, Placement
from shardwright.model.wording import count
from shardwright.modes.cluster.domain_losses import best_leading, fatal_domains, what_survives
from shardwright.modes.cluster.topology import Topology
from shardwright.server.limits import replicas_to_write


def planned_placement(topology: Topology) -> Placement:
    """The place of each server in `topology`. In each shard, the primary comes first."""
    placed = [
        PlacedServer(seat, shard.name, "replica" if n else "primary")
        for shard in topology.shards
        for n, seat in enumerate(shard.members)
    ]
    spares = [PlacedServer(seat, "", "spare") for seat in topology.spares]
    return Placement((*placed, *spares), tuple(planned_losses(topology)))


def planned_losses(topology: Topology) -> Iterator[DomainLoss]:
    """For each level with labels: whether the cluster survives the loss of any one domain, once a deploy has ended."""
    stays = dict(topology.live).get("cluster-replica-no-failover") == "yes"
    copies = [shard.members[:1] if stays else shard.members for shard in topology.shards]
    leading = best_leading(topology)
    for level, label, domains in labelled_levels(topology):
        some = count(len(domains), level)
        if lost := fatal_domains(copies, leading, label, domains):
            why = "; replicas may not take over: cluster-replica-no-failover is yes" if stays else ""
            text = f"the cluster will not survive the loss of {level} {', '.join(lost)} (of {some}){why}"
            hint = "remove cluster-replica-no-failover" if stays else what_survives(topology, level, len(domains))
            is_chosen = level == "zone" and bool(primary_zone(topology))
            has_means = len(domains) >= FEWEST_DOMAINS and len(copies[0]) > 1
            yield DomainLoss(level, False, text, hint, is_avoidable=has_means and not is_chosen)
        elif refusing := _stopping_writes(topology, label, domains):
            text = f"after the loss of {level} {', '.join(refusing)} a shard will refuse writes: min-replicas-to-write"
            yield DomainLoss(level, False, text, "raise replicas, or lower min-replicas-to-write")
        else:
            text = f"any one {level} of {len(domains)} may be lost: each shard keeps a member, most primaries stay up"
            yield DomainLoss(level, True, text)


def _stopping_writes(topology: Topology, label: Label, domains: tuple[str, ...]) -> list[str]:
    """The domains whose loss leaves a shard with too few replicas to accept writes."""
    least = replicas_to_write(dict(topology.settings))
    if not least:
        return []
    kept = {d: min(sum(label(seat) != d for seat in shard.members) for shard in topology.shards) for d in domains}
    return [domain for domain, left in kept.items() if left - 1 < least]
