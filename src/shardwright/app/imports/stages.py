"""The stages of an import, for both platforms and all front ends."""

from __future__ import annotations

from shardwright.app.request import Request
from shardwright.app.session import Stage


def import_stages(_request: Request) -> tuple[Stage, ...]:
    """The stages of a request with `sources`."""
    from shardwright.app.imports.files import import_files

    return (import_files,)
