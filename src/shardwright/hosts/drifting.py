"""The old name of `frontends.pyinfra.drift`."""

from shardwright.frontends.pyinfra.drift import drift

__all__ = ["drift"]
