"""Names `import` where `adopt` refuses the form of the servers. An import needs only their data."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from shardwright.errors import PlanError
from shardwright.modes.cluster.adopt_refusals import IMPORT_INSTEAD

_ABOUT_THE_FORM = {
    *("adopt-layout", "adopt-engine", "adopt-command-renamed", "adopt-not-sayable", "adopt-tls", "adopt-bus-offset"),
    *("adopt-too-few-shards", "adopt-replicas-uneven", "several-failures"),
}
"""Not those about logins and health: they would stop an import, too."""


@contextmanager
def offering_import() -> Iterator[None]:
    """Add the other way to the hint of such a refusal."""
    try:
        yield
    except PlanError as refusal:
        if refusal.code in _ABOUT_THE_FORM:
            refusal.hint = f"{refusal.hint}.  Or {IMPORT_INSTEAD}" if refusal.hint else f"or {IMPORT_INSTEAD}"
        raise
