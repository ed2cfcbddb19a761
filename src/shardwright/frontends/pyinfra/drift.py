"""The import of the deploy script that version 0.2 wrote. New scripts import `shardwright.deploys`."""

from shardwright.frontends.pyinfra.verbs import drift

__all__ = ["drift"]
