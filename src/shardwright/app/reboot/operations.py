"""`Operations`: what a front end can do on each host of a reboot, in place of a command."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from shardwright.spec.model import HostSpec


@dataclass(frozen=True, slots=True)
class Operations:
    """The user's own steps.

    Attributes:
        identity: a text that changes when they change.
        run: does them on a host, within so many seconds. Raises `ApplyError` ``reboot-command-failed``.
    """

    identity: str
    run: Callable[[HostSpec, float], None]
