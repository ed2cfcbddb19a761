"""The facts that a plan was made from. A saved plan is rejected if they have changed. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from shardwright.model.saved_plan import digest
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology


def basis(topology: Topology, state: State) -> dict[str, Any]:
    """JSON values, in the form that `stale_plan` compares: ``wanted``, and ``nodes`` by seat."""
    nodes: dict[str, Any] = {
        str(seat): {
            "runs": f"{view.product} {view.version}",
            "follows": state.called(view.primary) if view.primary else "",
            "holds_keys": bool(view.keys),
            "settings": _digests(view.settings),
        }
        for seat, view in state.servers.items()
    }
    for seat, sentinel in state.sentinels.items():
        watch = sentinel.watch
        nodes[str(seat)] = {
            "runs": f"{sentinel.product} {sentinel.version}",
            "follows": state.called(watch.primary) if watch else "",
            "knows": digest(sorted((*watch.replicas, *watch.sentinels))) if watch else "",
            "settings": {name: watch.options.get(name) for name, _ in topology.options} if watch else {},
        }
    wanted = {
        "settings": _digests(dict((*topology.settings, *topology.options))),
        "primaries": str(topology.asked_primary or ""),
    }
    return {"wanted": wanted, "nodes": nodes}


def _digests(settings: Mapping[str, str]) -> dict[str, str]:
    return {name: digest(value)[:12] for name, value in settings.items()}
