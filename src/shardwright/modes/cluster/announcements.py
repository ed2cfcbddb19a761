"""The address, hostname and port that a node announces to its peers and clients. Pure."""

from __future__ import annotations

from shardwright.members.settings.restart_needs import (
    ANNOUNCED_HOSTNAME,
    ANNOUNCED_IP,
    ANNOUNCED_PORTS,
    is_same_process,
)
from shardwright.model.start_state import StartState
from shardwright.modes.cluster.observation import NodeView, PeerView


def announced(peer: PeerView, directive: str) -> str:
    """The value that a node announces for this directive."""
    if directive in ANNOUNCED_PORTS:
        return str(peer.outer_port)
    return peer.hostname if directive == ANNOUNCED_HOSTNAME else peer.address


def new_announcements(view: NodeView, start: StartState) -> dict[str, str]:
    """New values that the server's configuration file says it must announce, by directive.

    Empty if it already announces them.
    """
    if not (start.rewritten and is_same_process(start, view)):
        return {}
    wanted = {name: start.lines.get(name, "") for name in (ANNOUNCED_IP, ANNOUNCED_HOSTNAME, *ANNOUNCED_PORTS)}
    return {name: value for name, value in wanted.items() if value and value != announced(view.myself, name)}
