"""Sends messages over the cluster bus, closes links, and forgets peers.

`gossip` handles the messages that arrive.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

from .wire import Gossip, Kind, Link, Message, Peer

if TYPE_CHECKING:
    from .server import FakeServer

BAN = 60.0
"""Seconds for which a server ignores gossip about a forgotten ID."""


def message(s: FakeServer, kind: Kind, gossip: tuple[Gossip, ...] = (), **more: object) -> Message:
    """A message that includes the state of its sender."""
    own = s.myself
    lead = s.peers.get(own.primary_id or "") if own.replica else own
    told = lead or own
    at = (own.at[0] or s.endpoint.host, *s.at[1:])
    now = s.clock.now()
    forgotten = tuple(i for i, until in s.banned.items() if until > now) if s.banned and s.forgives else ()
    paused = bool(s.election.pause_until) and not own.replica
    return Message(
        kind, own.id, at, s.current_epoch, told.epoch, told.slots, own.primary_id, s.copying.offset, paused,
        gossip=gossip, forgotten=forgotten, **more,  # type: ignore[arg-type]
    )  # fmt: skip


def send(s: FakeServer, peer: Peer, what: Message) -> bool:
    """Send a message to `peer`. Returns whether there is a link to it."""
    if s.cluster.instant:
        s.cluster.post(s, peer, what)
        return True
    if peer.link is None or not peer.link.up:
        return False
    carry(s, peer.link, what, outbound=True)
    return True


def broadcast(s: FakeServer, what: Message, among: Iterable[Peer] | None = None) -> int:
    """Send a message to all peers that have finished their handshake. Returns their number."""
    peers = list(s.peers.values()) if among is None else among
    return sum(send(s, peer, what) for peer in peers if not peer.handshake)


def tell_all(s: FakeServer) -> None:
    """Tell all peers the current state of this server."""
    broadcast(s, message(s, Kind.PONG))


def carry(s: FakeServer, link: Link, what: Message, *, outbound: bool) -> None:
    """Send a message over a link. `outbound` means that `s` opened it, and not the receiver."""
    receiver = link.target if outbound else link.source
    if receiver is not None:
        s.cluster.carry(s, receiver, link, outbound, partial(receiver.receive, link, what, outbound=outbound))


def close(link: Link | None) -> None:
    """Close a link. Both ends notice it, unless the network between them is cut."""
    if link is None or not link.open:
        return
    link.open = False
    if link.node.link is link:
        link.node.link = None
    if link.target is not None:
        for peer in link.target.peers.values():
            if peer.inbound is link:
                peer.inbound = None
                peer.inbound_freed = link.target.clock.now()


def forget(s: FakeServer, peer: Peer) -> None:
    """Remove a peer and everything that is known about it."""
    s.peers.pop(peer.id, None)
    close(peer.link)
    close(peer.inbound)
    for other in s.peers.values():
        if other.reports:
            other.reports.pop(peer.id, None)
        if other.primary_id == peer.id:
            other.primary_id = None
