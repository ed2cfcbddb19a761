"""The stages of an import, for both platforms and all front ends."""

from __future__ import annotations

from shardwright.app.request import Request
from shardwright.app.session import Stage
from shardwright.imports.source_url import is_url


def import_stages(request: Request) -> tuple[Stage, ...]:
    """The stages of a request with `sources`."""
    if not is_url(request.sources[0]):
        from shardwright.app.imports.files import import_files

        return (import_files,)
    if request.writers_stopped:
        from shardwright.app.imports.scan import import_by_scan

        return (import_by_scan,)
    from shardwright.app.imports.live import import_live

    return (import_live,)
