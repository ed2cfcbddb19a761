"""`Login`: a user name and password for a server."""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.model.auth_state import DEFAULT
from shardwright.model.secret import Secret


@dataclass(frozen=True, slots=True)
class Login:
    """A password and its user. With an empty `user`, no user name is sent; a server without a password rejects that."""

    password: Secret
    user: str = DEFAULT
