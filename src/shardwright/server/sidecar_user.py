"""The user of exporters and proxies, if `cluster.yml` names none. Pure.

Its password is random, and no checkout keeps it. But each run needs it, also one that logs in on no host, or only on a
new one. So the user carries an encrypted copy of it, the *seal*, which is written like the hash of a second password.
Nobody knows a password with that hash. Whoever has a password of `cluster.yml` and the user's line, from ACL LIST or
from a file, can open the seal. A new password of `cluster.yml` changes the seal, and leaves the sidecars alone.

A seal that does not open says nothing about the password: a reverted commit leaves such a seal.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import replace
from itertools import permutations

from shardwright.engines.acl_roles import Role, grants
from shardwright.model.auth_state import SIDECAR
from shardwright.model.secret import Secret
from shardwright.server.accounts import User, hash_of, users_of
from shardwright.server.users import Users
from shardwright.spec.model import ClusterSpec, Security

FORMAT = 1
"""A seal is the password's 32 bytes XOR an HMAC-SHA-256: see `_pad`."""
_NOT_FOR_WATCHERS = ("psync", "sync", "config|get", "config|set", "acl|setuser", "slaveof", "replicaof")
_HEX = re.compile("[0-9a-f]{64}")


def is_well_formed(password: str) -> bool:
    """Whether this can be a password of the user."""
    return _HEX.fullmatch(password) is not None


def with_sidecar_password(spec: ClusterSpec, password: Secret) -> ClusterSpec:
    """The spec with this password for its `Security.sidecar`, sealed for shardwright's user and for `default`.

    With two seals, `cluster.yml` can lose either of these users.
    """
    security = spec.security
    assert security.sidecar is not None
    keys = dict.fromkeys(user.valid[0] for user in (security.first(Role.OPERATOR), security.default) if user.valid)
    seals = tuple(Secret(_xor(password.reveal(), _pad(hash_of(password), key))) for key in keys)
    return replace(spec, security=replace(security, sidecar=replace(security.sidecar, password=password, hashes=seals)))


def unsealed(lines: Iterable[str], security: Security) -> list[Secret]:
    """The passwords in these `user` lines of files or of ACL LIST, once for each line that has them."""
    passwords: list[Secret] = []
    for line in lines:
        if line.startswith(f"user {SIDECAR} "):
            passwords += _open_seals(users_of([line.encode()])[SIDECAR].hashes, security)
    return passwords


def is_accepted(password: Secret, lines: Iterable[str]) -> bool:
    """Whether one of these `user` lines has the hash of this password."""
    return any(f"#{hash_of(password)}" in line.split() for line in lines)


def has_other_password(members: Iterable[Users], security: Security) -> bool:
    """Whether the user can log in to some of these members, but to none with the password that this run has taken."""
    if security.sidecar is None or security.sidecar.password is None:
        return False
    hashes = {digest for users in members if SIDECAR in users for digest in users[SIDECAR].hashes}
    return bool(hashes) and hash_of(security.sidecar.password) not in hashes


def former_watchers(configuration: str, security: Security) -> set[str]:
    """The users in a deployed file that `cluster.yml` no longer lets in, and that a proxy may log in as."""
    wanted = {user.name for user in (security.default, *security.others, *security.member_users) if user.enabled}
    deployed = users_of(line.encode() for line in configuration.splitlines() if line.startswith("user "))
    return {user.name for user in deployed.values() if user.active and only_watches(user) and user.name not in wanted}


def only_watches(user: User) -> bool:
    """Whether the user has the rights of an exporter or a proxy, and can read no key or password."""
    patterns, commands = grants(user.rules)
    return "info" in commands and not patterns and commands.isdisjoint(_NOT_FOR_WATCHERS)


def commonest_password(passwords: Iterable[Secret]) -> Secret | None:
    """The password that most members have. Among equals, each run chooses the same."""
    counts = Counter(sorted(passwords, key=hash_of))
    return counts.most_common(1)[0][0] if counts else None


def _open_seals(hashes: Collection[str], security: Security) -> set[Secret]:
    """Servers keep no order, so any hash may be a seal. What it opens to counts only if it has one of the other hashes."""
    passwords = set()
    for digest, seal in permutations(filter(is_well_formed, hashes), 2):
        for login in security.logins:
            candidate = _xor(seal, _pad(digest, login.password))
            if hashlib.sha256(candidate.encode()).hexdigest() == digest:
                passwords.add(Secret(candidate))
    return passwords


def _pad(digest: str, key: Secret) -> str:
    """`key` is the message: HMAC would replace a long key by its SHA-256, which ACL LIST shows."""
    return hmac.new(f"seal {FORMAT} {digest}".encode(), key.reveal().encode(), "sha256").hexdigest()


def _xor(one: str, other: str) -> str:
    return f"{int(one, 16) ^ int(other, 16):064x}"
