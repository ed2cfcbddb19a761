"""The user that keeps the Sentinels of one open deployment off the members of another. Pure.

A Sentinel ignores a refused login, and goes on as `default`. Its first greeting can redirect all Sentinels of a stranger,
so no periodic check is in time. But it can't ignore a login that succeeds. So each open member has a user without
rights, which accepts the login of all Sentinels except its own. A member that lacks the user locks nobody out.

ACL can't say "any password but this one". So there is a fixed list of public passwords, and the identity picks one.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping

from shardwright.model.auth_state import NO_PASSWORD, STRANGER
from shardwright.model.login import Login
from shardwright.model.secret import Secret
from shardwright.server.accounts import User
from shardwright.spec.model import Security

_PASSWORDS = tuple(f"{NO_PASSWORD}:{number:03}" for number in range(256))
"""Deployments of different releases meet, so neither the list nor the choice may change."""


def stranger_login(security: Security) -> Login | None:
    """What Sentinels without a password send. Only the members of other deployments accept it."""
    password = _own_password(security)
    return Login(Secret(password), STRANGER) if password else None


def stranger_lines(security: Security) -> list[str]:
    """The user's line in a configuration. Running members need no update: only a start can take another's address."""
    # Without an identity, it is still unknown which password the own Sentinels will send.
    if not security.bars_strangers or (security.has_sentinels and not security.identity):
        return []
    own = _own_password(security)
    hashes = " ".join(f"#{_hash(password)}" for password in _PASSWORDS if password != own)
    return [f"user {STRANGER} on {hashes} -@all"]


def bars_own_sentinels(users: Mapping[str, User], security: Security) -> bool:
    """Whether a member takes them for strangers, as a single server does when it gets its first Sentinels."""
    own = _own_password(security)
    return bool(own) and STRANGER in users and _hash(own) in users[STRANGER].hashes


def admitting_rule(security: Security) -> str:
    """The ACL rule for a member that `bars_own_sentinels`."""
    return f"!{_hash(_own_password(security))}"


def _own_password(security: Security) -> str:
    if security.closed or not (security.bars_strangers and security.has_sentinels and security.identity):
        return ""
    return _PASSWORDS[hashlib.sha256(security.identity.encode()).digest()[0]]


def _hash(password: str) -> str:
    return hashlib.sha256(password.encode()).hexdigest()
