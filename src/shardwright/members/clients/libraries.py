"""The client libraries that shardwright knows, and what they don't get over at their default options."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum, auto

from shardwright.members.clients.usage import Driver

KNOWN = frozenset({"go-redis", "ioredis", "jedis", "lettuce", "node-redis", "redis-client", "redis-py", "valkey"})
"""Their names in CLIENT LIST, in lower case. valkey-go calls itself ``valkey``."""
_MAJOR = re.compile(r"\d{1,9}", re.ASCII)


class Event(Enum):
    """What happens to a deployment, as a library sees it."""

    OTHER_SERVERS = auto()
    """Slots go to a server that a client may not know, or one that it knows stops."""
    NEW_OWNER = auto()
    """Slots get another primary."""
    IDLE_SENTINEL = auto()
    """A Sentinel keeps answering, but knows no primary."""
    RESET = auto()
    """A server that clients know reports a cluster without slots, for a moment."""
    SUBSCRIPTIONS_END = auto()
    """A server with subscribers stops for good."""
    NO_REPLICAS = auto()
    """A Sentinel offers no replica, for a moment."""


@dataclass(frozen=True, slots=True)
class Weakness:
    """A failure that outlasts the run, unless the application is restarted.

    Attributes:
        kind: the subject of its warning.
        title: the library, as users call it.
        name: one of `KNOWN`.
        event: what causes the failure.
        effect: what the application sees.
        cure: what to change in the application.
        fixed_in: the first major version without it; None if all have it.
    """

    kind: str
    title: str
    name: str
    event: Event
    effect: str
    cure: str
    fixed_in: int | None = None

    @property
    def hint(self) -> str:
        """The cure, and the way out without it. A restarted client would ask an idle Sentinel again."""
        if self.event is Event.IDLE_SENTINEL:
            return self.cure
        return f"{self.cure}. Otherwise restart these clients after the run"

    def applies_to(self, driver: Driver) -> bool:
        """Whether this library has it. One that does not tell its version may."""
        if library_of(driver) != self.name:
            return False
        major = _MAJOR.match(driver.version)
        return self.fixed_in is None or major is None or int(major[0]) < self.fixed_in


WEAKNESSES = (
    Weakness(
        "Lettuce 6",
        "Lettuce 6",
        "lettuce",
        Event.OTHER_SERVERS,
        "By default it never reads the topology again, so calls for a server that is new to it, or gone, keep failing",
        "set ClusterTopologyRefreshOptions with enableAllAdaptiveRefreshTriggers() and enablePeriodicRefresh() (Spring "
        "Boot: spring.data.redis.lettuce.cluster.refresh.adaptive=true and .period=30s), or upgrade to Lettuce 7",
        fixed_in=7,
    ),
    Weakness(
        "Jedis pipelines",
        "Jedis",
        "jedis",
        Event.NEW_OWNER,
        "A client that sends only pipelines never learns the new owners, and keeps getting MOVED",
        "give the cluster client a topologyRefreshPeriod, and send failed pipelines again",
    ),
    Weakness(
        "Lettuce with Sentinels",
        "Lettuce",
        "lettuce",
        Event.IDLE_SENTINEL,
        "It asks only the first Sentinel that answers, so it can't connect if that is one of these",
        "take the leaving Sentinels out of its addresses first, or stop them right after the run",
    ),
    Weakness(
        "go-redis",
        "go-redis",
        "go-redis",
        Event.RESET,
        "A client that reads the topology there at that moment fails with 'cluster has no nodes' for up to a minute",
        "set ClusterStateReloadInterval to a few seconds",
    ),
    Weakness(
        "node-redis in a cluster",
        "node-redis",
        "node-redis",
        Event.RESET,
        "A client that reads the topology there at that moment keeps failing with 'Cannot read properties of undefined'",
        "after a TypeError, create the cluster client again",
    ),
    Weakness(
        "redis-py subscribers",
        "redis-py",
        "redis-py",
        Event.SUBSCRIPTIONS_END,
        "A PubSub object stays with its server, so it hears nothing more",
        "after a ConnectionError, subscribe with a new client",
    ),
    Weakness(
        "node-redis with Sentinels",
        "node-redis",
        "node-redis",
        Event.NO_REPLICAS,
        "A client that reads the list at that moment keeps failing with 'no replicas available for read'",
        "give createSentinel a scanInterval of a few seconds",
    ),
)


def library_of(driver: Driver) -> str:
    """The name without what frameworks add: ``Lettuce(spring-data-redis_v3.5.0)`` is ``lettuce``."""
    return driver.name.partition("(")[0].lower()
