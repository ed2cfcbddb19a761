"""Reads which passwords a server's default user accepts, and builds the commands that change them. Pure.

Passwords are compared here and not kept: the result is a `AuthState`. Words that contain a password or its hash are
`Secret`. ACL rules use hashes, so a password never has to be sent only to remove it.

It uses `ACL LIST` instead of `ACL GETUSER`, because the format of its lines has stayed the same in all versions.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from shardwright.engines.acl_roles import Role, held_roles
from shardwright.errors import ObservationError
from shardwright.model.auth_state import DEFAULT, REPLICA, AuthState, Credential, alone
from shardwright.model.secret import Secret
from shardwright.model.wire import Command, Reply, ReplyError
from shardwright.server import users
from shardwright.server.accounts import User, hash_of, hashes_of, users_of
from shardwright.server.commands import acl_set_user, config_set
from shardwright.server.known_rules import KnownRules, read_known_rules, role_grants, rule_questions
from shardwright.server.leaked_passwords import leaked_users, login_owner, without_leak
from shardwright.spec.model import Security, UserSpec

ASKED: tuple[Command, ...] = (
    ("ACL", "LIST"),
    ("CONFIG", "GET", "requirepass"),
    ("CONFIG", "GET", "masterauth"),
    ("CONFIG", "GET", "masteruser"),
    ("ROLE",),
)


def asked(security: Security) -> tuple[Command, ...]:
    """The questions for `standing`."""
    return *ASKED, *rule_questions(security)


def known_rules(replies: Sequence[Reply], security: Security) -> KnownRules:
    """Return which rules a server knows, from its replies to `asked`."""
    return read_known_rules(replies[len(ASKED) :], security)


def passwords(security: Security) -> dict[Credential, tuple[Secret, ...]]:
    """Return the passwords of the default user, by name."""
    named = {
        Credential.PASSWORD: () if security.password is None else (security.password,),
        Credential.PREVIOUS: security.default.all_previous,
        Credential.RETIRED: security.default.all_retired,
    }
    return {given: secrets for given, secrets in named.items() if secrets}


def valid(security: Security) -> frozenset[Credential]:
    """Return the passwords that the default user should have in the end; none if that user is off."""
    return frozenset(passwords(security)) - {Credential.RETIRED} if security.default.enabled else frozenset()


def standing(replies: Sequence[Reply], security: Security, *, after_leak: bool = False) -> AuthState:
    """Return which passwords and users a server has, compared with `cluster.yml`, from its replies to `asked`.

    With `after_leak`, the result is what it will have once its leaked passwords are replaced.

    Raises:
        ObservationError: ``passwords-not-told``: the server does not answer, or has no default user.
    """
    listed = listed_users(replies if len(replies) >= len(ASKED) else ())
    security = known_rules(replies, security).fit_users(security)
    written, auth, user = (_value(reply) for reply in replies[1:4])
    if after_leak:
        listed, auth = without_leak(listed, user, auth, security)
    found = accepted(listed, security)
    login = security.replication
    return replace(
        found,
        replicates=auth == (login.password.reveal() if login else ""),
        user=user,
        kept=written == (security.password.reveal() if security.password else ""),
        replica=_is_replica(replies[4]),
        uses_previous=is_previous_login(security.member_user(Role.REPLICATION), user, auth),
        has_adopted_login=_is_adopted_login(security, user or DEFAULT, auth),
        leaked_login=login_owner(user, auth, listed, security),
        behind_role=_behind_role(found, listed, security) if found.to_set and security.needs else frozenset(),
    )


def _behind_role(found: AuthState, listed: users.Users, security: Security) -> frozenset[str]:
    """The users that would be as `cluster.yml` says, if they had all `role_grants` of their role."""
    added = role_grants(security).lacked
    completed = dict(listed)
    for user in security.users:
        if user.name in found.to_set and user.name in listed:
            rules = (listed[user.name].rules, *(rule for rule in user.rules if rule in added))
            completed[user.name] = replace(listed[user.name], rules=" ".join(rules))
    return found.to_set - users.to_set(completed, security)


def _is_adopted_login(security: Security, name: str, password: str) -> bool:
    if name == REPLICA or security.member_user(Role.REPLICATION).name != REPLICA:
        return False
    user = next((one for one in (security.default, *security.others) if one.name == name), None)
    if user is None or not User(name, user.enabled, open=False, rules=" ".join(user.rules)).replicates:
        return False
    return hash_of(Secret(password)) in hashes_of(user) if password else security.open


def is_previous_login(wanted: UserSpec, name: str, password: str) -> bool:
    """Return whether this is a login of the `wanted` user, with one of its previous passwords."""
    return (name or DEFAULT) == wanted.name and any(password == secret.reveal() for secret in wanted.all_previous)


def listed_users(replies: Sequence[Reply]) -> dict[str, User]:
    """Return the users by name, from replies that begin with the one to ACL LIST. Raises the error of `standing`."""
    refused = next((r for r in replies[: len(ASKED)] if isinstance(r, ReplyError)), None)
    if refused is not None or not replies:
        raise _not_told(refused.message.partition(" ")[0] if refused is not None else "no answer")
    return _users(replies[0])


def accepted(found: users.Users, security: Security) -> AuthState:
    """Return which logins a server or Sentinel with these users accepts, compared with `cluster.yml`."""
    default = found[DEFAULT]
    ours = {hash_of(secret): given for given, secrets in passwords(security).items() for secret in secrets}
    takes = {ours[h] for h in default.hashes if h in ours}
    if any(hash_of(secret) not in default.hashes for secret in security.default.all_previous):
        takes.discard(Credential.PREVIOUS)
    if default.open and security.requires_login:  # otherwise there is nothing to close
        takes.add(Credential.NOTHING)
    return AuthState(
        frozenset(takes),
        len(default.hashes - ours.keys()),
        to_set=users.to_set(found, security),
        to_limit=users.to_limit(found, security),
        unnamed_of=users.unnamed_passwords(found, security),
        with_roles=frozenset(name for name, user in found.items() if held_roles(user.rules)),
        leaked=leaked_users(found, security),
    )


def admit_commands(security: Security) -> tuple[Command, ...]:
    """Add the valid passwords to those that a server accepts."""
    return (acl_set_user(DEFAULT, *(Secret("#" + hash_of(secret)) for secret in security.default.valid)),)


def use_commands(security: Security, user: str) -> tuple[Command, ...]:
    """Make a server log in to its primary as `user` with the new password. The current link stays up."""
    if security.replication is None:  # an open server refuses a password without a user, so the password goes first
        return config_set("masterauth", ""), config_set("masteruser", "")
    return config_set("masteruser", user), config_set("masterauth", security.replication.password)


def renew_commands(password: Secret) -> tuple[Command, ...]:
    """Make a server log in to its primary as the same user, with this password."""
    return (config_set("masterauth", password),)


def role_resets(names: Iterable[str], now: AuthState) -> list[Command]:
    """Take their roles from these users. Only a server that has roles knows the rule."""
    return [acl_set_user(name, "resetroles") for name in sorted(now.with_roles.intersection(names))]


def limit_commands(security: Security, now: AuthState) -> tuple[Command, ...]:
    """Take from users what `cluster.yml` does not give them. For protected mode, see `retire_commands`."""
    shut = (config_set("protected-mode", "yes"),) if now.open and DEFAULT in now.to_limit else ()
    return *users.limit_commands(security, now.to_limit), *role_resets(now.to_limit, now), *shut


def retire_commands(security: Security, now: AuthState) -> tuple[Command, ...]:
    """Remove the passwords that are no longer valid. Passwords that `cluster.yml` does not name stay for now.

    `CONFIG SET requirepass` alone is not enough: if its value stays the same, it does nothing, even if the ACL has
    changed. Protected mode gets the value of the configuration file. It is only off in open clusters, because there it
    would reject all clients on other hosts.
    """
    assert security.password is not None
    shut = (config_set("protected-mode", "yes"),) if now.open else ()
    if alone(now, valid(security)):
        only = acl_set_user(DEFAULT, "resetpass", Secret("#" + hash_of(security.password)))
        return only, config_set("requirepass", security.password), *shut
    if now.open:
        return *admit_commands(security), *shut
    return (users.retire_command(security.default),)


def drop_commands(user: UserSpec, *, is_sentinel: bool) -> list[Command]:
    """Leave a user with only the passwords of `cluster.yml`."""
    commands = [acl_set_user(user.name, "resetpass", *(Secret(f"#{one}") for one in hashes_of(user)))]
    # CONFIG GET and CONFIG REWRITE would still have the old one. But to set it would drop a second password.
    if user.name == DEFAULT and not is_sentinel and len(user.valid) == len(hashes_of(user)) == 1:
        commands.append(config_set("requirepass", user.valid[0]))
    return commands


def _users(reply: Reply) -> dict[str, User]:
    found = users_of(line for line in reply if isinstance(line, bytes)) if isinstance(reply, list) else {}
    if DEFAULT not in found:
        raise _not_told("no default user")
    return found


def _is_replica(reply: Reply) -> bool:
    return isinstance(reply, list) and reply[:1] == [b"slave"]


def _value(reply: Reply) -> str:
    value = reply[1] if isinstance(reply, list) and len(reply) == 2 else None
    return value.decode("utf-8", "replace") if isinstance(value, bytes) else ""


def _not_told(why: str) -> ObservationError:
    return ObservationError(
        "passwords-not-told",
        f"a server does not say which passwords it accepts ({why})",
        hint="shardwright's user needs ACL LIST and CONFIG GET. Log in as an administrator, give it these rights, and run "
        "again. For the user default:  ACL SETUSER default +acl|list +config|get",
    )
