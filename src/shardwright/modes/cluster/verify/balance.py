"""Checks that no shard holds far more data than the others. It would be full first, and more shards may not help."""

from __future__ import annotations

from collections.abc import Iterator
from statistics import median

from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count, size
from shardwright.modes.cluster.shard_copies import primary_of
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.limits import SMALL_DATA, memory_limit

TIMES = 2
"""A shard is too large with this many times the median of the others, if the excess matters."""
EXCESS = 256 << 20
"""Bytes of excess that matter. With a small `maxmemory`, `EXCESS_SHARE` of that does."""
EXCESS_SHARE = 0.25
_CAUSE = 1.5
"""With this many times the slots or keys of the others, those count as the cause."""


def balance(topology: Topology, state: ClusterState) -> Iterator[Finding]:
    """Report each shard that holds far more than the others."""
    found = {shard.name: primary_of(shard, state) for shard in topology.shards}
    primaries = {name: node for name, node in found.items() if node is not None and node.slots}
    for name, primary in primaries.items():
        data, limit = primary.view.load.dataset, memory_limit(primary.view.settings)
        excess = max(SMALL_DATA, min(EXCESS, limit * EXCESS_SHARE)) if limit else EXCESS
        if data < excess or len(primaries) == 1:
            continue
        others = [node for node in primaries.values() if node is not primary]
        usual = int(median(node.view.load.dataset for node in others))
        if data >= TIMES * usual and data - usual >= excess:
            yield _finding(name, primary, others, usual)


def _finding(name: str, primary: NodeState, others: list[NodeState], usual: int) -> Finding:
    keys = int(median(node.view.keys for node in others))
    slots = int(median(len(node.slots) for node in others))
    message = (
        f"{name} holds {size(primary.view.load.dataset)} in {count(primary.view.keys, 'key')} and "
        f"{count(len(primary.slots), 'slot')}; the median of the other shards is {size(usual)} in {count(keys, 'key')} "
        f"and {count(slots, 'slot')}"
    )
    if len(primary.slots) >= _CAUSE * slots:
        hint = "it has more slots: a deploy evens them out"
    elif primary.view.keys >= _CAUSE * max(keys, 1) and primary.view.keys > len(primary.slots):
        hint = "keys with the same {hash tag} stay in one shard, even if you add shards: use more distinct tags"
    else:
        hint = f"split its largest keys; to list them:  shardwright cli {ENVIRONMENT} {primary.seat} --memkeys"
    return Finding("shard-oversized", Severity.WARNING, name, message, hint)
