"""The facts that a plan was made from, as plain values, and their fingerprint.

A saved plan is rejected if they have changed.

Offsets, key counts and gossip times are left out: they change all the time and do not affect the plan. What hosts
report about server processes is left out, too: not every user can ask the hosts, and the need for a restart is checked
again before it.

The nodes that a node knows are stored as a digest, because all lists together grow with the square of the number of
nodes. Settings are stored as digests so that their values do not end up in a file.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from shardwright.model.saved_plan import digest
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology

Basis = Mapping[str, Any]
"""JSON values: ``wanted``, ``nodes`` by seat, ``strangers`` by identity, ``open_slots``, ``silent``."""
_LEFT_OUT = frozenset({"pidfile"})
"""Settings that plans of 0.6.0 do not have. With them, those plans would be stale."""


def fingerprint(topology: Topology, state: ClusterState) -> str:
    """The sha256 of `basis` in canonical JSON, in hexadecimal."""
    return digest(basis(topology, state))


def basis(topology: Topology, state: ClusterState) -> Basis:
    """All facts that planning depends on."""
    circles: dict[frozenset[str], str] = {}
    nodes = {}
    for seat, node in state.nodes.items():
        circle = node.knows | {node.id}
        if circle not in circles:
            circles[circle] = digest(sorted(circle))
        view = node.view
        nodes[str(seat)] = {
            "id": node.id,
            "runs": f"{view.product} {view.version}",
            "role": node.role.value,
            "primary": node.primary_id,
            "slots": str(node.slots),
            "knows": circles[circle],
            "misplaced": sorted(node.misplaced),
            "holds_keys": bool(view.keys),
            "stray": sorted(view.stray),
            "settings": {name: _short(value) for name, value in sorted(view.settings.items()) if name not in _LEFT_OUT},
        }
    return {
        "wanted": _wanted(topology),
        "nodes": nodes,
        "strangers": {s.id: [s.address, s.port, s.health.value, str(s.slots)] for s in state.strangers},
        "open_slots": {str(s.slot): [str(s.source), str(s.target)] for s in state.open_slots},
        "silent": sorted(map(str, state.silences)),
    }


@lru_cache(maxsize=1_024)
def _short(value: str) -> str:
    """The digest of a setting. Most servers have the same values."""
    return digest(value)[:12]


def _wanted(topology: Topology) -> dict[str, Any]:
    shares = [(f"maxmemory on {own.host}", dict(own.settings)["maxmemory"]) for own in topology.by_host]
    # Plans that were saved without the option don't have its key.
    asked = {"primaries": sorted(map(str, topology.asked_primaries))} if topology.asked_primaries else {}
    return {
        "name": topology.name,
        "shards": [[s.name, s.quota, [str(n) for n in s.members]] for s in topology.shards],
        "spares": sorted(str(n) for n in topology.spares),
        "settings": {name: _short(value) for name, value in sorted((*topology.live, *topology.settings, *shares))},
        "even_primaries": topology.even_primaries,
        **asked,
    }
