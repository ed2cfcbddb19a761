"""The old name of `frontends.pyinfra.deploys`."""

from shardwright.frontends.pyinfra.deploys import cluster, prune, remove, verify

__all__ = ["cluster", "prune", "remove", "verify"]
