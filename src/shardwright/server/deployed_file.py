"""`DeployedFile`: what the last deploy has written for a server, without secrets. Pure.

A server differs from `cluster.yml` for one of two reasons: somebody has edited that file, or has changed the server.
Only the server's own file tells which.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from shardwright.engines.quoting import split
from shardwright.model.auth_state import DEFAULT
from shardwright.server.accounts import User, users_of
from shardwright.server.config_lines import values_of
from shardwright.server.running_settings import SECRETS

_UNLIMITED = f"user {DEFAULT} on ~* &* +@all".encode()
"""What a file without a line for this user means."""


@dataclass(frozen=True, slots=True)
class DeployedFile:
    """Values by directive, and users by name. `users` is None if they are unknown."""

    settings: Mapping[str, str]
    users: Mapping[str, User] | None

    @classmethod
    def of(cls, text: str) -> DeployedFile:
        """Parse a configuration. A line that only says ``user`` stands for one that the host has withheld."""
        settings = {name: value for name, value in values_of(text).items() if name not in SECRETS}
        lines = [line for line in text.splitlines() if line.split()[:1] == ["user"]]
        try:
            users = users_of((_UNLIMITED, *(b" ".join(split(line)) for line in lines)))
        except ValueError:
            return cls(settings, None)
        return cls(settings, {name: replace(user, hashes=frozenset()) for name, user in users.items()})
