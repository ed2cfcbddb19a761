"""`Loss`: something that running servers have, and that `cluster.yml` can't express."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Loss:
    """`adopt` refuses it, unless the user gives `name` to ``--drop``. `remedy` says how to keep it."""

    name: str
    message: str
    remedy: str
