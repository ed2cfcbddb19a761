"""Finds the users of a server or Sentinel whose password has leaked, and builds the commands that replace it. Pure.

A password counts as leaked if `cluster.yml` retires it while the member lacks the new one. In a planned change, members
have had both for a while. A rebuild retires its own password at once, too, but no client has ever had that.

Sessions don't record their password, and outlast it. One that stays open can read the new password as soon as its server
replicates with it. After CLIENT KILL alone, the old password logs in again. So one command swaps the hashes, and then all
sessions of that user are closed.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from shardwright.model.auth_state import DEFAULT, MEMBER_PREFIX
from shardwright.model.secret import Secret
from shardwright.model.wire import Command
from shardwright.server.accounts import User, hash_of, hashes_of
from shardwright.server.commands import acl_set_user, close_sessions
from shardwright.server.restore_access import is_restoring
from shardwright.spec.model import Security, UserSpec

UNCLOSED = "c105e000" * 8
"""A user has this hash from the swap until its sessions are closed, so that the next run finishes a killed one. Nobody knows
a password with this hash."""


def leaked_users(found: Mapping[str, User], security: Security) -> frozenset[str]:
    """The users that still have a leaked password, or may have sessions that logged in with one."""
    return frozenset(name for name, user in found.items() if UNCLOSED in user.hashes or _owner(user, security))


def without_leak(
    found: Mapping[str, User], name: str, password: str, security: Security
) -> tuple[dict[str, User], str]:
    """The users of a member, and the password that it sends to its peers, once nothing of the leak is left."""
    if owner := login_owner(name, password, found, security):
        password = password_of(owner, security).reveal()
    return _after_swap(found, security), password


def _after_swap(found: Mapping[str, User], security: Security) -> dict[str, User]:
    """The users as they are once their sessions are closed."""
    users = {}
    for name, user in found.items():
        hashes = user.hashes - {UNCLOSED}
        if owner := _owner(user, security):
            hashes = hashes - {hash_of(owner.retired)} | {*_new_hashes(owner)}
        users[name] = replace(user, hashes=hashes)
    return users


def swap_commands(found: Mapping[str, User], security: Security) -> tuple[Command, ...]:
    """Replace the leaked passwords, and close the sessions of their users, except the one that sends this."""
    names = sorted(leaked_users(found, security))
    swaps = []
    for name in names:
        if owner := _owner(found[name], security):
            rules = (f"!{hash_of(owner.retired)}", *(f"#{one}" for one in (*_new_hashes(owner), UNCLOSED)))
            swaps.append(acl_set_user(name, *map(Secret, rules)))
    return *swaps, *map(close_sessions, names)


def closed_commands(names: Collection[str]) -> tuple[Command, ...]:
    """Note that the sessions of these users are closed."""
    return tuple(acl_set_user(name, f"!{UNCLOSED}") for name in names)


def login_owner(name: str, password: str, found: Mapping[str, User], security: Security) -> str:
    """The user whose password replaces the leaked one with which a member logs in to its peers; else empty.

    Args:
        name: the user that it logs in as; empty for `default`.
        password: the password that it sends.
        found: its own users. Its peers have the same.
        security: the users of `cluster.yml`.
    """
    user = _after_swap(found, security).get(name or DEFAULT)
    if user is None or hash_of(Secret(password)) in user.hashes or is_restoring(security):
        return ""
    for owner in _origins(user.name, security):
        if owner.retired == Secret(password) and hash_of(owner.password) in user.hashes:
            return owner.name
    return ""


def password_of(name: str, security: Security) -> Secret:
    """The password of a `login_owner`."""
    password = _origins(name, security)[0].password
    assert password is not None
    return password


def _owner(user: User, security: Security) -> UserSpec | None:
    """The user of `cluster.yml` whose leaked password this user has; None if it has none."""
    if is_restoring(security):
        return None
    sidecars = security.sidecar_login
    if sidecars is not None and user.name == sidecars.user:
        return None  # proxies would drop all clients until they have their new files. This user can read no password
    for owner in _origins(user.name, security):
        if not user.hashes.isdisjoint(_new_hashes(owner)):
            if owner.name == user.name:
                return None
        elif hash_of(owner.retired) in user.hashes and _new_hashes(owner):
            return owner
    return None


def _origins(name: str, security: Security) -> list[UserSpec]:
    """The users that may have given this one its passwords, the likeliest first."""
    declared = (security.default, *security.others)
    namesakes = [user for user in (*declared, *security.member_users) if user.name == name]
    # The members' users are copies, and the same edit may have changed whose.
    return [*namesakes, *declared] if name.startswith(MEMBER_PREFIX) else namesakes


def _new_hashes(user: UserSpec) -> tuple[str, ...]:
    """A member that has one of these was prepared for the change.

    Passwords that the reconciler keeps valid say nothing about that, nor do `hashes` beside a password: they are older.
    """
    named = (password for password in user.valid if password in (user.password, user.previous))
    return tuple(map(hash_of, named)) or hashes_of(user)
