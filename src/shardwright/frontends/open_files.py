"""Raises this process's limit of open files. A run has connections to all servers at once, and macOS allows 256."""

from __future__ import annotations

import resource
from contextlib import suppress

WANTED = 10_240
"""macOS may refuse more, even if it reports no hard limit."""


def allow_more_files() -> None:
    """Raise the soft limit as far as the hard one allows. Never lowers it."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = WANTED if hard == resource.RLIM_INFINITY else min(WANTED, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with suppress(OSError, ValueError):  # a sandbox may forbid it, and small deployments work anyway
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
