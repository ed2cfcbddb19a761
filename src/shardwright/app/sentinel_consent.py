"""Asks for the consent to open or close the Sentinels while no server runs, and so no plan can ask for it."""

from __future__ import annotations

from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.model.consent import asks_for
from shardwright.model.hazard_kind import HazardKind


def check_sentinels(session: Session) -> list[ShardwrightError]:
    """Return the missing consent for the new files of Sentinels that run while all servers are down."""
    try:
        with session.context() as context:
            session.mode.refuse_harmful_settings(context, ())
    except ShardwrightError as error:
        # Nothing else keeps the servers down: it is judged again once they run.
        return [error] if asks_for(error, HazardKind.DISCONNECTS_CLIENTS) else []
    return []
