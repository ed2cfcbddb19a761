"""The passwords that a user has had, while they matter to a rotation. Pure.

A password that changes in its Secret takes three deploys. Each starts after the one before is proved:

1. Servers and their files get the new password beside the old one. Everything still logs in with the old one.
2. Replicas, Sentinels and shardwright log in with the new one. With this proof, the time of the old one begins.
3. When that time is over, servers refuse the old one.

So a server may restart at any moment: its file, old or new, has each password that the others log in with.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from shardwright.model.auth_state import DEFAULT
from shardwright.model.secret import Secret
from shardwright.server.accounts import hash_of
from shardwright.server.config_lines import values_of
from shardwright.spec.model import Security, UserSpec

_LONG_AGO = 0


@dataclass(frozen=True, slots=True)
class OldPassword:
    """A replaced password. `since` is when its time began, in Unix seconds; None before that."""

    password: Secret
    since: int | None = None

    def has_ended(self, cutoff: float) -> bool:
        """Whether its time began at `cutoff` or earlier."""
        return self.since is not None and self.since <= cutoff


@dataclass(frozen=True, slots=True)
class PasswordHistory:
    """The passwords of one user. A `cutoff` is the present, less the time for which old passwords stay valid.

    Attributes:
        wanted: the one in the user's Secret.
        used: the one to log in with. It is `wanted`, once all servers and their files are proved to have that.
        old: those that were replaced, until servers are proved to refuse them.
    """

    wanted: Secret
    used: Secret
    old: tuple[OldPassword, ...] = ()

    @property
    def at_rest(self) -> bool:
        """Whether there is only one password."""
        return self.wanted == self.used and not self.old

    def changed_to(self, password: Secret) -> PasswordHistory:
        """The history after the Secret got this password. It may be an old one."""
        old = [one for one in self.old if one.password != password]
        if self.wanted not in (self.used, password):  # clients may have it already
            old.append(OldPassword(self.wanted))
        return PasswordHistory(password, self.used, tuple(old))

    def checked(self, user: UserSpec, deployed: str) -> PasswordHistory:
        """The history without the passwords that `cluster.yml` names, and with an end to those that the servers lost.

        `deployed` has the users' lines of the servers' configuration. Somebody may have retired a password by hand, and
        nothing must bring that one back.
        """
        named = {hash_of(user.previous), hash_of(user.retired), *(one.reveal() for one in user.hashes)}
        accepted = _accepted_hashes(user.name, deployed)
        used, old = self.used, self.old
        if used != self.wanted and hash_of(used) not in accepted - named:
            used, old = self.wanted, (*old, OldPassword(used))
        unnamed = (one for one in old if hash_of(one.password) not in named)
        old = tuple(one if hash_of(one.password) in accepted else replace(one, since=_LONG_AGO) for one in unnamed)
        return PasswordHistory(self.wanted, used, old)

    def proved(self, cutoff: float, now: int) -> PasswordHistory:
        """The next stage, after a proof at `now` of a deploy that began with this `cutoff`."""
        valid = (one for one in self.old if not one.has_ended(cutoff))
        old = [replace(one, since=now) if one.since is None else one for one in valid]
        if self.used != self.wanted:
            old.append(OldPassword(self.used))
        return PasswordHistory(self.wanted, self.wanted, tuple(old))

    def also_valid(self, cutoff: float) -> tuple[Secret, ...]:
        """What servers accept beside `used`."""
        coming = () if self.wanted == self.used else (self.wanted,)
        return *coming, *(one.password for one in self.old if not one.has_ended(cutoff))

    def retired(self, cutoff: float) -> tuple[Secret, ...]:
        """What servers refuse."""
        return tuple(one.password for one in self.old if one.has_ended(cutoff))


def rotating(security: Security, histories: Mapping[str, PasswordHistory], deployed: str, cutoff: float) -> Security:
    """Return `security` at the present stage of each rotation. A history counts only if it ends with the user's password."""

    def staged(user: UserSpec) -> UserSpec:
        history = histories.get(user.name)
        if history is None or history.wanted != user.password or not user.enabled:
            return user
        history = history.checked(user, deployed)
        return replace(
            user, password=history.used, also_valid=history.also_valid(cutoff), also_retired=history.retired(cutoff)
        )

    default = staged(security.default)
    security = replace(security, users=tuple(map(staged, security.users)))
    return replace(
        security, password=default.password, also_valid=default.also_valid, also_retired=default.also_retired
    )


def _accepted_hashes(user: str, configuration: str) -> set[str]:
    lines = (line.split() for line in configuration.splitlines())
    rules = (word for words in lines if words[:2] == ["user", user] for word in words[2:])
    hashes = {rule.removeprefix("#") for rule in rules if rule.startswith("#")}
    if user == DEFAULT and (password := values_of(configuration).get("requirepass")):
        hashes.add(hash_of(Secret(password)))
    return hashes
