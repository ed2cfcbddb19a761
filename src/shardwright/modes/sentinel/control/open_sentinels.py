"""Finds the Sentinels that still need a password, although `sentinel.open` is set.

Only a restart opens one. It can't leave protected mode while it runs: without a password, it would reject all other hosts.
"""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.auth_state import DEFAULT
from shardwright.model.seat import Seat
from shardwright.modes.sentinel.sentinel_users import needs_no_password
from shardwright.server.accounts import User
from shardwright.server.logins import listed_users


def still_closed(sentinels: Iterable[Seat], rotation: Rotation | None) -> dict[Seat, User]:
    """These Sentinels, each with its user `default`. Without `sentinel.open`, nobody is asked."""
    if rotation is None or not rotation.security.open_sentinels:
        return {}
    replies = rotation.survey_users(sentinels).replies
    defaults = {seat: listed_users(reply)[DEFAULT] for seat, reply in replies.items()}
    return {seat: user for seat, user in defaults.items() if not needs_no_password(user)}
