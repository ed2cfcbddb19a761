"""The imports of the deploy scripts that version 0.2 wrote. New scripts import `shardwright.deploys`."""

from __future__ import annotations

import sys

from shardwright.frontends.pyinfra import verbs
from shardwright.frontends.pyinfra.verbs import Result, prune, remove, verify

__all__ = ["cluster", "prune", "remove", "verify"]

_RESTORE_SCRIPT = "Deploy a new cluster with the data of a backup."


def cluster() -> Result:
    """See `verbs.cluster`.

    That version's restore.py calls this, too, and must not deploy an empty cluster if `from_backup` is forgotten. Its
    docstring tells it apart, under any name.
    """
    restores = str(sys._getframe(1).f_globals.get("__doc__")).startswith(_RESTORE_SCRIPT)
    return verbs.restore() if restores else verbs.cluster()
