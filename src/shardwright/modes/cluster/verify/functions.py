"""Checks that clients can call every function in every shard.

Servers copy functions to replicas, but not to other shards.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from shardwright.model.report import Finding, Severity
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState


def functions(state: ClusterState) -> Iterator[Finding]:
    """Report libraries that are missing on some slot owners, or have different code there."""
    owners = {e.name: node.view for e, node in state.nodes.items() if node.role is Role.PRIMARY and node.slots}
    for library in sorted({name for view in owners.values() for name in view.functions}):
        found = {seat: view.functions.get(library) for seat, view in owners.items()}
        usual, _ = Counter(code for code in found.values() if code is not None).most_common(1)[0]
        lacking = [seat for seat, code in found.items() if code is None]
        others = [seat for seat, code in found.items() if code not in (None, usual)]
        said = [f"missing on {', '.join(lacking)}"] * bool(lacking) + [f"different code on {', '.join(others)}"] * bool(
            others
        )
        if said:
            message = f"the function library {library} is not the same on all primaries: {'; '.join(said)}"
            hint = "run FUNCTION LOAD REPLACE with the right code on each of them; a deploy never overwrites a library"
            yield Finding("functions-differ", Severity.ERROR, ", ".join([*lacking, *others]), message, hint)
