"""`Watch`: one Sentinel watches a primary. It finds the members, corrects their roles, votes, and fails over."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from tests.kit.fake_sentinels.member import HELLO_PERIOD, INFO_PERIOD, NEVER, PING_PERIOD, Member
from tests.kit.fake_sentinels.process import Address

if TYPE_CHECKING:
    from tests.kit.fake_sentinels.sentinel import Sentinel

_REPLICA = re.compile(r"ip=([^,]+),port=(\d+)")
ELECTION_LIMIT = 10.0


class Watch:
    """`failover` is the next step of a failover that this Sentinel leads. `is_down` is what a quorum says."""

    def __init__(self, sentinel: Sentinel, name: str, primary: Address, quorum: str) -> None:
        self.sentinel, self.clock, self.name = sentinel, sentinel.clock, name
        self.options = {"quorum": quorum, "parallel-syncs": "1"}
        self.configure({"down-after-milliseconds": "30000", "failover-timeout": "180000"})
        self.epoch, self.vote = 0, ("*", 0)
        self.peers: dict[Address, Member] = {}
        self.begin(primary, ())

    def configure(self, options: dict[str, str]) -> None:
        self.options |= options
        self.quorum = int(self.options["quorum"])
        self.down_after = int(self.options["down-after-milliseconds"]) / 1000
        self.timeout = int(self.options["failover-timeout"]) / 1000

    def begin(self, primary: Address, replicas: Iterable[Address]) -> None:
        """Know nothing of the servers but their addresses."""
        self.primary = Member(self, "master", primary)
        self.replicas = {at: Member(self, "slave", at) for at in replicas if at != primary}
        self.failover: Callable[[], None] | None = None
        self.named, self.heir, self.is_down = primary, None, False
        self.tried = self.asked = NEVER

    @property
    def servers(self) -> tuple[Member, ...]:
        return self.primary, *self.replicas.values()

    @property
    def members(self) -> tuple[Member, ...]:
        return self.primary, *self.replicas.values(), *self.peers.values()

    @property
    def majority(self) -> int:
        return max(self.quorum, (len(self.peers) + 1) // 2 + 1)

    def tick(self) -> None:
        now = self.clock.now()
        for member in self.members:
            member.tick(now)
        if self.primary.is_down and now - self.asked >= PING_PERIOD:
            self._ask_peers()
        self.is_down = self.primary.is_down and 1 + sum(p.sees_primary_down for p in self.peers.values()) >= self.quorum
        if self.failover:
            self.failover()
        elif self.is_down and now - self.tried >= 2 * self.timeout:
            self.start_failover(forced=False)

    def greeting(self) -> str:
        sentinel = self.sentinel
        return ",".join(map(str, (*sentinel.at, sentinel.id, sentinel.epoch, self.name, *self.named, self.epoch)))

    def hear(self, greeting: str) -> None:
        host, port, run_id, epoch, name, primary_host, primary_port, primary_epoch = greeting.split(",")
        if run_id == self.sentinel.id or name != self.name:
            return
        at = (host, int(port))
        if at not in self.peers:
            self.peers[at] = Member(self, "sentinel", at, run_id)
        self.sentinel.epoch = max(self.sentinel.epoch, int(epoch))
        if int(primary_epoch) > self.epoch:
            self.epoch = int(primary_epoch)
            self._switch((primary_host, int(primary_port)))

    def _switch(self, primary: Address) -> None:
        if primary != self.primary.at:
            for server in self.servers:
                server.disconnect()
            self.begin(primary, [*self.replicas, self.primary.at])

    def learn_from(self, server: Member) -> None:
        """A server has answered INFO."""
        now, primary = self.clock.now(), self.primary
        if server is primary:
            for found in filter(None, map(_REPLICA.match, server.info.values())):
                at = (found[1], int(found[2]))
                if at not in self.replicas:
                    self.replicas[at] = Member(self, "slave", at)
        elif server is not self.heir and server.follows != primary.at:
            # Another Sentinel may have given it that role. So its greeting gets time to arrive.
            patience = self.timeout if server.follows else 4 * HELLO_PERIOD
            is_sane = primary.role == "master" and not primary.is_down and now - primary.informed < 2 * INFO_PERIOD
            if is_sane and now - max(server.down_since, server.role_since, server.follows_since) > patience:
                server.make_follow(primary.at)

    def vote_for(self, candidate: str, epoch: int) -> None:
        self.sentinel.epoch = max(self.sentinel.epoch, epoch)
        if self.vote[1] < epoch == self.sentinel.epoch:
            self.vote, self.tried = (candidate, epoch), self.clock.now() + self.sentinel.network.random.random()

    def _ask_peers(self) -> None:
        self.asked, candidate = self.clock.now(), self.sentinel.id if self.failover else "*"
        words = ("SENTINEL", "IS-MASTER-DOWN-BY-ADDR", *map(str, (*self.primary.at, self.sentinel.epoch)), candidate)
        for peer in self.peers.values():
            peer.sees_primary_down = False
            peer.link.send(words, peer.on_vote)

    def best_replica(self) -> Member | None:
        now, primary = self.clock.now(), self.primary
        info_age = 5 * PING_PERIOD if primary.is_down else 3 * INFO_PERIOD
        link_age = 10 * self.down_after + (now - primary.down_since if primary.is_down else 0)
        candidates = []
        for one in self.replicas.values():
            answers = one.link.open and not one.is_down and now - one.informed <= info_age
            if answers and one.priority and int(one.info.get("master_link_down_since_seconds", 0)) <= link_age:
                candidates.append(one)
        candidates.sort(key=lambda one: (one.priority, -int(one.info.get("slave_repl_offset", 0)), one.run_id))
        return candidates[0] if candidates else None

    def start_failover(self, *, forced: bool) -> None:
        self.vote_for(self.sentinel.id, self.sentinel.epoch + 1)
        self._candidacy, self.failover = self.vote, self._promote if forced else self._count_votes
        if self.primary.is_down:
            self._ask_peers()

    def _count_votes(self) -> None:
        if 1 + sum(peer.vote == self._candidacy for peer in self.peers.values()) >= self.majority:
            self.failover = self._promote
        elif self.clock.now() - self.tried > min(ELECTION_LIMIT, self.timeout):
            self.failover = None

    def _promote(self) -> None:
        self.heir = self.best_replica()
        self.failover = self._await_promotion if self.heir else None
        if self.heir:
            self.heir.make_follow(None)

    def _await_promotion(self) -> None:
        if self.heir.role == "master":
            self.epoch, self.named, self.failover = self._candidacy[1], self.heir.at, self._await_replicas
            for member in self.members:
                member.greeted = NEVER
            for replica in self._unattached():
                replica.make_follow(self.named)
        elif self.clock.now() - self.tried > self.timeout:
            self.failover = self.heir = None

    def _await_replicas(self) -> None:
        is_late = self.clock.now() - self.heir.role_since > self.timeout
        if not self.heir.is_down and (is_late or not self._unattached()):
            self._switch(self.named)

    def _unattached(self) -> list[Member]:
        others = [one for one in self.replicas.values() if one is not self.heir and not one.is_down]
        return [one for one in others if one.follows != self.named or one.info["master_link_status"] != "up"]
