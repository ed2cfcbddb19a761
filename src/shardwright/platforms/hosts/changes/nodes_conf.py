"""Changes that copy and restore the `nodes.conf` of servers. Pure.

`nodes.conf` holds the identity of a node. If it is missing, a server with data comes back with a new identity and
claims every slot that it has keys of; if it is damaged, the server doesn't start. So each verified run saves a copy
next to the configuration. A stopped server that has lost its `nodes.conf` gets the copy back: `app.hosts.nodes_conf_copies`
decides when that is safe, and the guard copies the files.
"""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.platforms.hosts.blueprint.model import Instance
from shardwright.platforms.hosts.state.model import DataState, NodesState


@dataclass(frozen=True, slots=True)
class RestoreIdentity:
    """Restore the saved `nodes.conf` of a stopped server. `id` is the node ID in that copy."""

    instance: Instance
    id: str


@dataclass(frozen=True, slots=True)
class CopyNodeLists:
    """Save a copy of the `nodes.conf` of verified servers. Each pair has the node ID that the server reports."""

    pairs: tuple[tuple[Instance, str], ...]


def is_restorable(nodes: NodesState, data: DataState) -> bool:
    """Whether `nodes.conf` is damaged, or missing although there is data, and its saved copy is intact."""
    gone = nodes.live == "damaged" or (nodes.live == "lost" and bool(data.rdb or data.aof_manifest))
    return gone and nodes.saved == "whole"
