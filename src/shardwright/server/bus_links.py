"""What a node's own replies show about the links of the cluster bus, in each direction. Pure.

Each pair of nodes has two links, one opened by each. If a filter drops only one of them, both nodes still hear each
other, and CLUSTER NODES calls the other `connected`. But a node sends its votes only over the link that it has opened.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from shardwright.model.wire import Reply
from shardwright.server.replies import inbound_peers, text_of

LATE_PONG = 2000
"""Milliseconds after which a ping counts as unanswered."""


@dataclass(frozen=True, slots=True)
class NodeLinks:
    """The links of one node. All sets have node IDs.

    Attributes:
        addresses: the IP address of each peer; empty if the node has none for it.
        unanswered: the peers that have not answered a ping, though another peer has answered much later.
        inbound: the peers that have opened a link to the node; None if it does not tell.
    """

    addresses: Mapping[str, str]
    unanswered: frozenset[str]
    inbound: frozenset[str] | None


def read_links(nodes: Reply, links: Reply = None) -> NodeLinks:
    """Read the replies to CLUSTER NODES and CLUSTER LINKS. A node that refuses the first has no peers."""
    addresses, pings, last_pong = {}, {}, 0
    for line in text_of(nodes).splitlines() if isinstance(nodes, bytes) else ():
        words = line.split(" ", 6)
        if len(words) < 7 or not (words[4] + words[5]).isdecimal() or {"myself", "handshake"} & {*words[2].split(",")}:
            continue
        addresses[words[0]] = words[1].partition("@")[0].rpartition(":")[0]
        pings[words[0]] = int(words[4])
        last_pong = max(last_pong, int(words[5]))
    unanswered = frozenset(peer for peer, sent in pings.items() if sent and last_pong - sent > LATE_PONG)
    return NodeLinks(addresses, unanswered, inbound_peers(links))


def missing_links(links: Mapping[str, NodeLinks], running: Mapping[str, str]) -> set[tuple[str, str]]:
    """The pairs of hosts of which the first has no working link to the second.

    Args:
        links: by node ID, those of some nodes.
        running: by node ID, the host of each member that answers. A node that is down explains its own links.
    """
    pairs = set()
    for node, own in links.items():
        host = running[node]
        for peer in own.addresses.keys() & running.keys():
            if peer in own.unanswered:
                pairs.add((host, running[peer]))
            if own.inbound is not None and peer not in own.inbound:
                pairs.add((running[peer], host))
    return {(source, target) for source, target in pairs if source != target}
