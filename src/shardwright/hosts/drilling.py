"""The old name of `frontends.pyinfra.drill`."""

from shardwright.frontends.pyinfra.drill import drill

__all__ = ["drill"]
