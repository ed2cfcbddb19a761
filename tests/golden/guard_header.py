"""The part of a guard that golden files hold."""

from __future__ import annotations


def header_of(guard: str) -> str:
    """The generated lines. The rest are the plain files of `templates/sh`."""
    return guard[guard.index("\ncluster=") + 1 : guard.index("\n# --- ")]
