"""The stages of an import, for both platforms and all front ends."""

from __future__ import annotations

from shardwright.app.request import Request
from shardwright.app.session import Stage
from shardwright.errors import PlanError


def import_stages(request: Request) -> tuple[Stage, ...]:
    """The stages of a request with `sources`."""
    raise PlanError("option-refused", f"{request.command} reads no source yet", hint="use a backup, and restore")
