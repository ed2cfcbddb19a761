"""Defaults for replication that follow `maxmemory`. The engines' own suit a few hundred megabytes. Pure.

They are in each server's file, but not among a topology's `settings`: a server that lacks them is not faulty. So servers
that were adopted, or deployed by an earlier version, still verify. A deploy sets them live where that does no harm.
"""

from __future__ import annotations

from shardwright.engines.values import bytes_of
from shardwright.model.servers import Settings
from shardwright.server.replica_buffers import BACKLOG, OUTPUT_LIMITS, USUAL_LIMITS, limits_by_class, replica_limit
from shardwright.spec.model import ClusterSpec, Product

LAZY_FLUSH = "replica-lazy-flush"
SIZED_DEFAULTS = (OUTPUT_LIMITS, BACKLOG, LAZY_FLUSH)
BUFFER_SHARE = 0.1
"""Share of `maxmemory` that may wait for replicas. All replicas share these bytes, which come on top of the limit."""
BACKLOG_SHARE = 0.01
"""Share of `maxmemory` for the backlog. It is small, because it takes the place of keys."""
_SPARE_SHARE = 1 / 3
"""Share of a container's memory beyond `maxmemory` that the buffer may take. The fork needs the rest."""


def sized_defaults(spec: ClusterSpec) -> Settings:
    """The defaults that are better than the engine's, and that `cluster.yml` leaves open."""
    if not spec.replicas:
        return ()
    given = {name.lower(): value for name, value in spec.settings}
    maxmemory = bytes_of(given.get("maxmemory", "0")) or 0
    is_redis = spec.engine.product is Product.REDIS
    defaults = {}

    buffer = maxmemory * BUFFER_SHARE
    if spec.kubernetes is not None and spec.kubernetes.memory:
        buffer = min(buffer, (spec.kubernetes.memory - maxmemory) * _SPARE_SHARE)
    usual, classes = replica_limit({}), limits_by_class(given.get(OUTPUT_LIMITS, ""))
    soft_mb = int(buffer) >> 20
    if soft_mb > usual.soft >> 20 and "replica" not in classes:
        # With all classes, one that the user has dropped gets the engine's limits again.
        replica = f"{max(soft_mb, usual.hard >> 20)}mb {soft_mb}mb {usual.seconds}"
        classes = {**USUAL_LIMITS, **classes, "replica": replica}
        defaults[OUTPUT_LIMITS] = " ".join(f"{kind} {limits}" for kind, limits in classes.items())

    backlog_mb, usual_mb = int(maxmemory * BACKLOG_SHARE) >> 20, 1 if is_redis else 10
    if backlog_mb > usual_mb and BACKLOG not in given:
        defaults[BACKLOG] = f"{backlog_mb}mb"

    # Valkey flushes lazily by itself.
    if is_redis and given.keys().isdisjoint((LAZY_FLUSH, "slave-lazy-flush")):
        defaults[LAZY_FLUSH] = "yes"
    return tuple(defaults.items())
