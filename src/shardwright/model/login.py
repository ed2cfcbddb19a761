"""`Login`: a user name and password for a server."""

from __future__ import annotations

from shardwright.model.auth_state import DEFAULT
from shardwright.model.frozen import frozen
from shardwright.model.secret import Secret


@frozen
class Login:
    """A password and its user. With an empty `user`, no user name is sent; a server without a password rejects that."""

    password: Secret
    user: str = DEFAULT
