"""What an import says when others may have written to its target: since its last run, or during this one."""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.app.session import Session
from shardwright.imports.mark import LIBRARY
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard

_UNDOING = (HazardKind.DELETES_KEYS, HazardKind.OVERWRITES_KEYS)
EQUAL_BEFORE = "each key was equal when it was compared"
"""All that an import has proved if others have written to its target."""


def warn_of_unseen_writes(session: Session) -> None:
    """The statistics show these writes, but not their keys. They may have changed nothing, so they are no error."""
    session.warn(
        "others have written to the target during the import. It may have overwritten these writes, and keys that "
        "they changed after their comparison differ from the source. Check which of your clients use the target already"
    )


def warn_of_other_writers(session: Session, hazards: Iterable[Hazard]) -> None:
    """Explain why an unfinished import does not simply continue, and how to keep the target as it is."""
    if any(hazard.code in _UNDOING and hazard.code not in session.request.allow for hazard in hazards):
        session.warn(
            "since the import began, others have written to the target, or a restart, failover or kill keeps its "
            "servers from ruling that out. To continue would undo such writes. To keep the target as it is, and end "
            f"the import, send this to each primary: FUNCTION DELETE {LIBRARY}"
        )
