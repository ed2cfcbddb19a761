"""`Member`: what one Sentinel knows of a server or another Sentinel. It learns that only through its connections."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from tests.kit.fake_sentinels.process import HELLO, Address, Connection

if TYPE_CHECKING:
    from tests.kit.fake_sentinels.watch import Watch

NEVER = -math.inf
PING_PERIOD, HELLO_PERIOD, INFO_PERIOD = 1.0, 2.0, 10.0
LINK_AGE = 15.0
"""Seconds before a Sentinel gives up a connection without replies."""


class Member:
    """`kind` is master, slave or sentinel. `role` and `follows` are what a server has last said of itself."""

    def __init__(self, watch: Watch, kind: str, at: Address, run_id: str = "") -> None:
        self.watch, self.clock, self.kind, self.at, self.run_id = watch, watch.clock, kind, at, run_id
        self.link = self.subscription = Connection(None)
        self.info: dict[str, str] = {}
        self.role, self.follows = kind, None
        self.unanswered_since = self.answered = self.role_since = self.follows_since = self.clock.now()
        self.pinged = self.greeted = self.informed = self.connected = self.down_since = NEVER
        self.is_down = self.sees_primary_down = self.is_hidden = False
        self.vote = ("*", 0)

    def tick(self, now: float) -> None:
        if now - self.pinged >= PING_PERIOD:
            self._connect(now)
            self.pinged, self.unanswered_since = now, min(self.unanswered_since, now)
            self.link.send(("PING",), self._on_pong)
        if self.link.open and not self.link.waiting:
            is_due = self.kind != "sentinel" and now - self.informed > self._info_period()
            info = self.link.call("INFO", "server", "replication") if is_due else None
            if now - self.greeted > HELLO_PERIOD:
                self.greeted = now
                self.link.send(("PUBLISH", HELLO, self.watch.greeting()))
            self._on_info(info)  # what it sends in return waits behind the greeting
        limit = self.watch.down_after
        is_demoted = self.kind == "master" and self.role == "slave" and now - self.role_since > limit + 2 * INFO_PERIOD
        is_down = is_demoted or now - self.unanswered_since > limit
        if is_down and not self.is_down:
            self.down_since = now
        self.is_down = is_down

    def _info_period(self) -> float:
        is_urgent = self.watch.is_down or self.watch.failover or "master_link_down_since_seconds" in self.info
        return 1.0 if is_urgent and self.kind == "slave" else INFO_PERIOD

    def _connect(self, now: float) -> None:
        sentinel = self.watch.sentinel
        is_stuck = self.link.waiting and now - self.unanswered_since > self.watch.down_after / 2
        if is_stuck and now - self.connected > LINK_AGE:
            self.link.close()
        if not self.link.open:
            self.link, self.connected = sentinel.connect(self), now
        if self.kind != "sentinel" and not (self.subscription.open and self.subscription.is_subscribed):
            self.subscription.close()
            self.subscription = sentinel.connect(self)
            self.subscription.name, self.subscription.subscriber = f"sentinel-{sentinel.id[:8]}-pubsub", self.watch.hear
            self.subscription.send(("SUBSCRIBE", HELLO))

    def disconnect(self) -> None:
        self.link.close()
        self.subscription.close()
        self.pinged = NEVER

    def _on_pong(self, reply: object) -> None:
        if reply == "PONG":
            self.answered, self.unanswered_since = self.clock.now(), math.inf

    def _on_info(self, reply: object) -> None:
        if not isinstance(reply, str):
            return
        info = self.info = dict(line.split(":", 1) for line in reply.splitlines())
        now = self.informed = self.clock.now()
        follows = (info["master_host"], int(info["master_port"])) if info["role"] == "slave" else None
        if info["role"] != self.role:
            self.role_since = now
        if follows != self.follows:
            self.follows_since = now
        self.role, self.follows, self.run_id = info["role"], follows, info["run_id"]
        if follows:
            self.is_hidden = info["replica_announced"] == "0"
        self.watch.learn_from(self)

    def on_vote(self, reply: object) -> None:
        if isinstance(reply, list):
            self.sees_primary_down = bool(reply[0])
            if reply[1] != "*":
                self.vote = (reply[1], reply[2])

    def make_follow(self, primary: Address | None) -> None:
        role = ("SLAVEOF", *map(str, primary or ("NO", "ONE")))
        kills = (("CLIENT", "KILL", "TYPE", kind) for kind in ("normal", "pubsub"))
        for words in (("MULTI",), role, ("CONFIG", "REWRITE"), *kills, ("EXEC",)):
            self.link.send(words)

    @property
    def priority(self) -> int:
        return int(self.info.get("slave_priority", 100))

    def fields(self) -> dict[str, object]:
        """Its row in the replies of the Sentinel."""
        flags = ["s_down"] * self.is_down + [self.kind] + ["disconnected"] * (not self.link.open)
        fields = {"ip": self.at[0], "port": self.at[1], "runid": self.run_id, "flags": ",".join(flags)}
        fields["last-ok-ping-reply"] = int(1000 * (self.clock.now() - self.answered))
        if self.kind == "slave":
            host, port = self.follows or ("?", 0)
            fields |= {"master-host": host, "master-port": port}
            fields |= {"role-reported": self.role, "slave-priority": self.priority}
        return fields
