"""Compares the nodes' views of the cluster with `cluster.yml`.

Uses the checks of `verify` and returns their findings as drift.

Part of `drift`. Not every finding is drift: lagging replicas and shared epochs resolve themselves, and `cluster.yml`
does not say which member is the primary. A table lists the findings that are drift, and how they are fixed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from shardwright.members.settings.running_servers import running
from shardwright.members.settings.server_drift import as_drift
from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding
from shardwright.modes.cluster.plan.reshard import TOLERANCE
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.verify import copies, endpoints, functions, membership, ownership
from shardwright.modes.cluster.verify.survival import shared_domains

_FIXES = {
    "node-unknown": (Fix.LIVE, "every node to know all others"),
    "duplicate-node-id": (Fix.PERSON, "an identity for each node"),
    "dead-member": (Fix.PERSON, "only the members of cluster.yml"),
    "unknown-member": (Fix.PERSON, "only the members of cluster.yml"),
    "spare-in-cluster": (Fix.LIVE, "spares without slots and copies"),
    "address-differs": (Fix.PERSON, "the addresses of cluster.yml"),
    "link-down": (Fix.PERSON, "bus links between all nodes"),
    "views-differ": (Fix.PERSON, "the same view on all nodes"),
    "slots-uncovered": (Fix.LIVE, "all 16,384 slots owned"),
    "slots-claimed-twice": (Fix.PERSON, "one owner for each slot"),
    "slot-open": (Fix.LIVE, "no slot marked as moving"),
    "shard-without-primary": (Fix.PERSON, "a primary that owns its slots"),
    "replica-misplaced": (Fix.LIVE, "the shard's number of replicas"),
    "domain-shared": (Fix.PERSON, "members that are apart, as spread says"),
    "endpoint-unknown": (Fix.LIVE, "an address that clients can connect to"),
    "functions-differ": (Fix.PERSON, "the same functions on every primary"),
}


def cluster_differences(
    topology: Topology, state: ClusterState, extra_findings: Iterable[Finding] = ()
) -> Iterator[Drift]:
    """One row for each finding that is drift. `extra_findings` are findings of other checks."""
    findings = (
        *membership(topology, state),
        *ownership(topology, state),
        *copies(topology, state),
        *running(topology, state.views),
        *shared_domains(topology),
        *endpoints(state),
        *functions(state),
        *extra_findings,
    )
    yield from as_drift(findings, _FIXES)
    yield from _uneven(topology, state)


def _uneven(topology: Topology, state: ClusterState) -> Iterator[Drift]:
    """Shards that differ from their quota so much that an apply moves slots.

    This limit is lower than the one for a warning in `verify`.
    """
    for shard in topology.shards:
        owned = sum(len(state.nodes[n].slots) for n in shard.members if n in state.nodes)
        if owned and abs(owned - shard.quota) > shard.quota * TOLERANCE:
            wanted, found = f"{shard.quota:,} slots", f"{owned:,} slots"
            hint = f"shardwright plan {ENVIRONMENT}  says what an apply would move"
            yield Drift("slots-uneven", Truth.CLUSTER, shard.name, "slots uneven", wanted, found, Fix.LIVE, hint)
