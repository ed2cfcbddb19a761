"""The cluster bus: links, pings, handshakes, and the handling of messages.

Real servers follow the same rules, and `tests/contract` checks that. Two of them may surprise:

- A server learns slots and role only from peers that it already knows, so from their second message.
- If a server opens a second link to a peer, that peer closes the first one. So both exchange news at once.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from . import beliefs, bus, failover, replication, tls
from .wire import Gossip, Kind, Link, Message, Peer

if TYPE_CHECKING:
    from .server import FakeServer


def cron(s: FakeServer) -> None:
    """Check links, timeouts and pings. Runs ten times a second."""
    now, timeout = s.clock.now(), s.timeout
    handshake_limit = max(timeout, 1.0)
    suspected = False
    if s.settings.get("cluster-link-sendbuf-limit") == "1" and s.number >= (7, 2):
        for peer in s.peers.values():
            bus.close(peer.link)
            bus.close(peer.inbound)
    for peer in list(s.peers.values()):
        if peer.no_address:
            continue
        if peer.handshake and now - peer.made > handshake_limit:
            bus.forget(s, peer)
            continue
        if peer.link is None:
            connect(s, peer)
        elif s.remeets and _unheard(peer, now, handshake_limit):
            send_ping(s, peer, Kind.MEET)
            peer.inbound_freed = now
    if s.ticks % 10 == 0:
        _ping_someone(s)
    for peer in list(s.peers.values()):
        if peer.handshake or peer.no_address:
            continue
        suspected |= _watch(s, peer, now, timeout)
    if suspected:
        s.update_state()


def _unheard(peer: Peer, now: float, limit: float) -> bool:
    normal = not (peer.handshake or peer.meet or peer.fail or peer.pfail)
    return normal and peer.inbound is None and now - peer.inbound_freed > limit


def _ping_someone(s: FakeServer) -> None:
    peers = [p for p in s.peers.values() if p.link is not None and not p.ping_sent and not p.handshake]
    if peers:
        drawn = s.random.sample(peers, min(5, len(peers)))
        send_ping(s, min(drawn, key=lambda p: p.pong_received))


def _watch(s: FakeServer, peer: Peer, now: float, timeout: float) -> bool:
    """Reconnect to a peer, ping it, or suspect it. Returns whether it is newly suspected."""
    silent = now - peer.heard
    waited = now - peer.ping_sent
    link = peer.link
    if link and peer.ping_sent and now - link.made > timeout and waited > timeout / 2 and silent > timeout / 2:
        bus.close(link)
    if peer.link and not peer.ping_sent and now - peer.pong_received > timeout / 2:
        send_ping(s, peer)
        return False
    if peer.link and s.election.pause_until and s.election.wanted_by == peer.id and not s.myself.replica:
        send_ping(s, peer)
        return False
    if not peer.ping_sent or min(waited, silent) <= timeout or peer.pfail or peer.fail:
        return False
    peer.pfail = True
    beliefs.mark_failed_if_agreed(s, peer)
    return True


def connect(s: FakeServer, peer: Peer) -> None:
    """Open a link to the last known address of a peer."""
    target = s.cluster.listening(peer.at)
    if target is not None and not tls.shake_hands(s.identity_for("tls-cluster"), target.identity_for("tls-cluster")):
        target = None
    if target is None and not s.cluster.swallows(s, peer.at):
        peer.ping_sent = peer.ping_sent or s.clock.now()
        return
    link = peer.link = Link(s, target, peer, s.clock.now())
    if target is not None and not s.cluster.is_cut(s, target) and not s.cluster.is_cut(target, s):
        s.cluster.later(link, True, partial(_connected, s, link))


def _connected(s: FakeServer, link: Link) -> None:
    peer = link.node
    if peer.link is not link:
        return
    link.up = True
    sent = peer.ping_sent
    send_ping(s, peer, Kind.MEET if peer.meet else Kind.PING)
    peer.ping_sent = sent or peer.ping_sent
    peer.meet = False


def meet(s: FakeServer, host: str, port: int, bus_port: int) -> None:
    """CLUSTER MEET: start a handshake with a temporary ID, unless there is already one with that address."""
    at = (host, port, bus_port)
    if any(p.handshake and p.at == at for p in s.peers.values()):
        return
    peer = Peer(s.cluster.new_id(), at, s.clock.now())
    peer.handshake = peer.meet = True
    s.peers[peer.id] = peer


def send_ping(s: FakeServer, peer: Peer, kind: Kind = Kind.PING) -> None:
    """Send a PING or MEET to `peer`, with gossip about some other nodes."""
    if peer.link is None:
        return
    if kind is Kind.PING:
        peer.ping_sent = s.clock.now()
    if peer.link.up:
        bus.carry(s, peer.link, bus.message(s, kind, _gossip(s, peer)), outbound=True)


def _gossip(s: FakeServer, to: Peer) -> tuple[Gossip, ...]:
    known = [
        p
        for p in s.peers.values()
        if p is not to and not p.handshake and not p.no_address and (p.link is not None or p.slots or p.pfail)
    ]
    doubtful = [p for p in known if p.pfail]
    steady = [p for p in known if not p.pfail]
    wanted = min(max(3, (len(s.peers) + 1) // 10), len(steady))
    return tuple(
        Gossip(p.id, p.at, p.replica, p.pfail, p.fail, p.pong_received)
        for p in (*s.random.sample(steady, wanted), *doubtful)
    )


def receive(s: FakeServer, link: Link, what: Message, *, outbound: bool) -> None:
    """Handle a message that has arrived. `outbound` means that its sender opened the link."""
    node = None if outbound else link.node
    sender = node if node is not None and not node.handshake else s.peers.get(what.id)
    if sender is not None and sender.handshake:
        sender = None
    if sender is not None and outbound and sender.inbound is not link:
        if sender.inbound is not None and sender.inbound.open:
            bus.close(sender.inbound)
        sender.inbound = link
    if sender is not None:
        sender.heard = s.clock.now()
        beliefs.hear_epochs(s, sender, what)
    if what.kind in (Kind.PING, Kind.MEET):
        if what.kind is Kind.MEET or not s.myself.at[0]:
            s.myself.at = s.announced
        if sender is None and what.kind is Kind.MEET:
            _welcome(s, what)
            beliefs.hear_of_others(s, None, what)
        answered = s.peers.get(what.id) or Peer(what.id, what.at, 0.0)
        bus.carry(s, link, bus.message(s, Kind.PONG, _gossip(s, answered)), outbound=False)
    if what.kind in (Kind.PING, Kind.PONG, Kind.MEET):
        _hear_ping(s, link, node, sender, what)
    elif sender is not None:
        hear(s, sender, what)


def _welcome(s: FakeServer, what: Message) -> None:
    peer = Peer(s.cluster.new_id(), what.at, s.clock.now())
    peer.handshake = True
    s.peers[peer.id] = peer


def _hear_ping(s: FakeServer, link: Link, node: Peer | None, sender: Peer | None, what: Message) -> None:
    if node is not None and node.handshake:
        if s.peers.get(what.id) is not None or what.id == s.id:
            known = s.peers.get(what.id)
            if known is not None and known.at != what.at:
                _move(s, known, what)
            bus.forget(s, node)
            return
        del s.peers[node.id]
        node.id, node.handshake, node.meet = what.id, False, False
        node.replica, node.inbound_freed = what.primary_id is not None, s.clock.now()
        s.peers[node.id] = node
    elif node is not None and node.id != what.id:
        node.no_address = True
        bus.close(link)
        return
    if sender is not None and what.kind is Kind.PING and sender.at != what.at and node is None:
        _move(s, sender, what)
    if node is not None and what.kind is Kind.PONG:
        node.pong_received, node.ping_sent, node.heard = s.clock.now(), 0.0, s.clock.now()
        beliefs.clear_failure(s, node)
    if sender is not None:
        hear(s, sender, what)
        beliefs.hear_of_others(s, sender, what)
        _forget_too(s, what)


def _forget_too(s: FakeServer, what: Message) -> None:
    for node_id in what.forgotten:
        peer = s.peers.get(node_id)
        if peer is not None and peer.id != s.myself.primary_id and s.forgives:
            s.banned[node_id] = s.clock.now() + bus.BAN
            bus.forget(s, peer)
            s.update_state()


def _move(s: FakeServer, peer: Peer, what: Message) -> None:
    if peer.id == s.myself.primary_id and peer.at[1] != what.at[1] and s.copying.link:
        replication.close(s.copying.link)
    peer.at, peer.no_address = what.at, False
    bus.close(peer.link)


def hear(s: FakeServer, sender: Peer, what: Message) -> None:
    """Handle a message of a known peer. For a PING, PONG or MEET, only its information about the sender."""
    if what.kind in (Kind.PING, Kind.PONG, Kind.MEET):
        beliefs.hear_role(s, sender, what)
        beliefs.hear_slots(s, sender, what)
        failover.hear_pause(s, what)
    elif what.kind is Kind.FAIL:
        failed = s.peers.get(what.subject)
        if failed is not None and not failed.fail:
            failed.fail, failed.pfail, failed.fail_time = True, False, s.clock.now()
            s.update_state()
    elif what.kind is Kind.UPDATE:
        beliefs.hear_update(s, what)
    elif what.kind is Kind.ASK_VOTE:
        failover.hear_request(s, sender, what)
    elif what.kind is Kind.VOTE:
        failover.hear_vote(s, sender, what)
    elif what.kind is Kind.PAUSE:
        failover.hear_start(s, sender)
