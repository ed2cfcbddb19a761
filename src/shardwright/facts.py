"""Facts for the deploys of users: ``from shardwright.facts import Cluster``. Stable. Needs pyinfra."""

from shardwright.frontends.pyinfra.facts import Cluster

__all__ = ["Cluster"]
