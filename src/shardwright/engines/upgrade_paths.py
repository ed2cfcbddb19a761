"""Which product and version a running cluster can change to by a rolling upgrade, while it serves clients.

Pure. A server of the new version must be able to load the files of the old one and to replicate from it. The first
matching row of `_RULES` decides. The other direction is not needed, because replicas are upgraded first. Servers read
RDB files of older versions, and no rule relies on a server that reads newer ones.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from shardwright.engines.version import Version, VersionRange
from shardwright.errors import choices
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard


@dataclass(frozen=True, slots=True)
class Blocked:
    """Why a direct upgrade is impossible: a stable code, the reason, and what to do instead."""

    code: str
    reason: str
    way: str


@dataclass(frozen=True, slots=True)
class _Rule:
    """Blocks the change from `product` to `target` if both tests are true for their series (major, minor)."""

    product: str
    target: str
    old: Callable[[tuple[int, int]], bool]
    new: Callable[[tuple[int, int]], bool]
    blocked: Blocked


def _any(_series: tuple[int, int]) -> bool:
    return True


_SECOND_CLUSTER = "deploy {} as a second cluster, and copy the data into it:  shardwright explain import"
_FROM_REDIS_6 = choices(_SECOND_CLUSTER.format("it"), "upgrade in two steps:  shardwright explain upgrade")
"""The step between is Redis 7.0, which lacks security fixes. The page says so."""
_RULES = (
    _Rule(
        "valkey",
        "redis",
        _any,
        _any,
        Blocked(
            "upgrade-path",
            "Redis can't reliably read Valkey's files",
            choices("keep Valkey as the engine", _SECOND_CLUSTER.format("Redis")),
        ),
    ),
    _Rule(
        "redis",
        "valkey",
        lambda old: old >= (7, 3),
        _any,
        Blocked(
            "upgrade-path",
            "Redis 7.4 and newer write an RDB version (12 or higher) "
            "that Valkey refuses by default and can read only in part, so Valkey can't safely replicate from it",
            choices("keep Redis as the engine", _SECOND_CLUSTER.format("Valkey")),
        ),
    ),
    _Rule(
        "redis",
        "redis",
        lambda old: old < (7, 0),
        lambda new: new > (7, 0),
        Blocked(
            "upgrade-path",
            "nodes of Redis 6.2 and older drop the bus messages of 7.2 and newer (redis issue 12685)",
            _FROM_REDIS_6,
        ),
    ),
    _Rule(
        "redis",
        "valkey",
        lambda old: old < (7, 0),
        _any,
        Blocked(
            "upgrade-path",
            "nodes of Redis 6.2 and older drop the bus messages of Redis 7.2, which Valkey speaks (redis issue 12685)",
            _FROM_REDIS_6,
        ),
    ),
)


def blocked(
    product: str, version: Version, target: str, wanted: Version | VersionRange, *, field: str = "engine.version"
) -> Blocked | None:
    """Why servers of `product` and `version` can't become `target` in version `wanted`; None if they can.

    Args:
        product: running product, ``redis`` or ``valkey``.
        version: running version.
        target: wanted product.
        wanted: wanted version, or a range in which any version will do.
        field: the field of `cluster.yml` that names the wanted version.
    """
    newest = _newest(wanted)
    if product == target and newest is not None and newest < version.series:
        return Blocked(
            "downgrades",
            f"an older version can't read the files of {version}",
            f"write the running version or a newer one into {field}",
        )
    series = _oldest(product, version, target, wanted)
    for rule in _RULES:
        if (rule.product, rule.target) == (product, target) and rule.old(version.series) and rule.new(series):
            return rule.blocked
    return None


def product_switch(server: str, product: str, target: str) -> tuple[Hazard, ...]:
    """The hazard if `server` is Redis and would become Valkey; empty otherwise."""
    if (product, target) != ("redis", "valkey"):
        return ()
    text = f"{server} would change from Redis to Valkey. There is no way back: Redis can't read Valkey's files"
    return (Hazard(HazardKind.SWITCHES_TO_VALKEY, server, text),)


def _newest(wanted: Version | VersionRange) -> tuple[int, int] | None:
    """The newest series in the range; None if it has no upper bound."""
    if isinstance(wanted, Version):
        return wanted.series
    if wanted.high is None:
        return None
    high = wanted.high
    before_any = (high.patch, high.candidate) == (0, 0)
    return (high.major, high.minor - 1) if before_any else high.series


def _oldest(product: str, version: Version, target: str, wanted: Version | VersionRange) -> tuple[int, int]:
    """The oldest series that can be chosen. If it can be reached, at least one version of the range can."""
    low = wanted.series if isinstance(wanted, Version) else wanted.low.series
    return max(low, version.series) if product == target else low
