"""Compares the users on servers with `cluster.yml`, and builds the commands and configuration lines for them. Pure.

Words that contain the hash of a password are `Secret`. Passwords themselves are never written, only their hashes.

A user that is turned off keeps its rules on a running server. So its open connections, including links of replicas,
work until they are closed: see `members.security.revocations`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from shardwright.engines import quote
from shardwright.engines.acl_roles import DISPENSABLE, Role, grants, names_databases, split_rules, words_of
from shardwright.model.auth_state import DEFAULT, MEMBER_PREFIX, SIDECAR, STAND_IN, STRANGER
from shardwright.model.secret import Secret
from shardwright.model.wire import Command
from shardwright.server.accounts import SWITCHED_OFF, User, hash_of, hashes_of, retired_hashes
from shardwright.server.commands import FLUSH_ALL, acl_set_user
from shardwright.server.known_rules import KnownRules
from shardwright.server.stranger_user import admitting_rule, bars_own_sentinels, stranger_lines
from shardwright.spec.model import Security, UserSpec

_ANEW = ("resetkeys", "resetchannels", "-@all", "clearselectors")
Users = Mapping[str, User]
"""The users of one server, by name."""
UserLines = Mapping[str, Sequence[str]]
"""`user` lines for the configuration of each process, by its name."""


def to_set(found: Users, security: Security) -> frozenset[str]:
    """Return the users that a server lacks, or that can't do everything yet that `cluster.yml` allows."""
    wanted = (*security.others, *security.member_users)
    names = {user.name for user in wanted if not _is_set(found.get(user.name), user)}
    default = found[DEFAULT]
    if security.others and not is_limited(security) and not (default.active and _has_rules(default, security.default)):
        names.add(DEFAULT)
    if _lacks_enabled_commands(found, security):
        names.add(DEFAULT)
    if bars_own_sentinels(found, security):
        names.add(STRANGER)
    return frozenset(names)


def _lacks_enabled_commands(found: Users, security: Security) -> bool:
    """Whether `default` gets back a command such as CONFIG. That comes first: the run may have no other login."""
    has_stand_in = STAND_IN in found and found[STAND_IN].active
    # The step that adds the stand-in must not leave another user to set.
    gets_stand_in = any(user.name == STAND_IN for user in security.member_users)
    if not (has_stand_in or gets_stand_in) or not security.default.enabled:
        return False
    missing = grants(" ".join(security.default.rules))[1] - grants(found[DEFAULT].rules)[1]
    return not missing.issubset(DISPENSABLE)


def to_limit(found: Users, security: Security) -> frozenset[str]:
    """Return the users that can do more on a server than `cluster.yml` allows, or log in with a retired password."""
    names = {user.name for user in security.others if user.name in found and _exceeds(found[user.name], user)}
    for user in security.member_users:
        # No client has these users, and `cluster.yml` has no field to retire their passwords.
        if user.name in found and found[user.name].hashes - {*hashes_of(user)}:
            names.add(user.name)
    names.update(name for name in former_members(security, found) if found[name].active)
    default, wanted = found[DEFAULT], security.default
    if is_limited(security) and (
        _exceeds(default, wanted) or (wanted.enabled and not (default.active and _has_rules(default, wanted)))
    ):
        names.add(DEFAULT)
    # With other users, `to_set` gives the commands back.
    if not is_limited(security) and not security.others and _has_denials(default, wanted):
        names.add(DEFAULT)
    return frozenset(names)


def _has_denials(found: User, wanted: UserSpec) -> bool:
    """Whether the user lacks only commands that an earlier `cluster.yml` may have disabled."""
    patterns, commands = grants(found.rules)
    wanted_patterns, wanted_commands = grants(" ".join(wanted.rules))
    missing = wanted_commands - commands
    return patterns == wanted_patterns and bool(missing) and missing.issubset(DISPENSABLE)


def unnamed_passwords(found: Users, security: Security) -> frozenset[str]:
    """Return the users, except `default`, that can log in with a password that `cluster.yml` does not name."""
    known = {user.name: {*hashes_of(user), *retired_hashes(user)} for user in security.others if user.enabled}
    return frozenset(name for name, hashes in known.items() if name in found and found[name].hashes - hashes)


def is_limited(security: Security) -> bool:
    """Return whether `cluster.yml` limits what the user `default` may do."""
    return bool(security.denials) or any(user.name == DEFAULT for user in security.users)


def set_commands(security: Security, names: Collection[str], *, is_open: bool = False) -> tuple[Command, ...]:
    """Give users their rules and passwords. Each command works completely or not at all, and locks nobody out.

    If `default` `is_open`, it gets only its rules: its first password would lock out all who have none.
    """
    commands = [acl_set_user(STRANGER, admitting_rule(security))] if STRANGER in names else []
    for user in _named(security, names):
        if not user.enabled:
            commands.append(acl_set_user(user.name, "off"))
            continue
        hashes = () if is_open and user.name == DEFAULT else hashes_of(user)
        commands.append(acl_set_user(user.name, "on", *_ANEW, *user.rules, *(Secret(f"#{one}") for one in hashes)))
    return tuple(commands)


def limit_commands(security: Security, names: Collection[str]) -> tuple[Command, ...]:
    """Take from users what `cluster.yml` does not give them."""
    commands = [acl_set_user(name, "off", "resetpass") for name in former_members(security, names)]
    return (*commands, *(_limit(user) for user in _named(security, names)))


def former_members(security: Security, names: Collection[str]) -> list[str]:
    """Return the members' users that are out of use, as after a restore into another namespace."""
    if not security.identity:
        names = {STAND_IN, STRANGER, SIDECAR}.intersection(names)  # it is unknown which others the members use
    current = {user.name for user in security.member_users}
    if security.bars_strangers:
        current.add(STRANGER)
    if security.sidecar is not None or not security.ends_sidecar:  # proxies without their login route no client
        current.add(SIDECAR)
    return sorted(name for name in names if name.startswith(MEMBER_PREFIX) and name not in current)


def switch_off(name: str) -> Command:
    """End the login of a user. The mark lets any later run know that its sessions are still to be closed."""
    return acl_set_user(name, "off", "resetpass", f"#{SWITCHED_OFF}")


def unmark(name: str) -> Command:
    """Take the mark of `switch_off` away, once the sessions of that user are closed."""
    return acl_set_user(name, "resetpass")


def flush_despite_denial(user: str) -> tuple[Command, ...]:
    """Empty a server. If the last command is lost, `verify` reports the right, and a deploy takes it away."""
    return acl_set_user(user, "+flushall"), FLUSH_ALL, acl_set_user(user, "-flushall")


def retire_command(user: UserSpec) -> Command:
    """Remove the retired passwords of a user, on a server that accepts at least one of them.

    A server refuses to remove a password that it lacks. So if there are several, the same command adds each one first.
    """
    signs = "#!" if len(user.all_retired) > 1 else "!"
    return acl_set_user(user.name, *(Secret(sign + hash_of(one)) for one in user.all_retired for sign in signs))


def lines(security: Security) -> Iterator[str]:
    """Return the `user` lines of a server's configuration. `default` has none if ``requirepass`` is enough."""
    if is_limited(security) or security.default.all_previous:
        yield _line(security.default, is_open=security.open or not security.closed)
    yield from map(_line, (*security.others, *security.member_users))
    yield from stranger_lines(security)


def member_lines(security: Security, running: Collection[Users]) -> list[str]:
    """Return the lines of the users that members log in as, with each password that all `running` servers accept."""
    roles = (Role.REPLICATION, Role.SENTINEL) if security.has_sentinels else (Role.REPLICATION,)
    by_name = {}
    for user in map(security.member_user, roles):
        listed = [users[user.name] for users in running if user.name in users]
        # An open user takes any password, and would be closed by its first one.
        if not listed or any(one.open for one in listed):
            continue
        hashes = sorted(frozenset.intersection(*(one.hashes for one in listed)))
        # These lines go into the old files, whose servers may lack a module or a command of the new ones.
        common = frozenset.intersection(*(frozenset(words_of(split_rules(one.rules.lower()))) for one in listed))
        rules = KnownRules(frozenset(need.rule.lower() for need in security.needs) - common).fit(user.rules)
        in_file = replace(user, rules=rules, hashes=tuple(map(Secret, hashes)), retired=None, also_retired=())
        by_name[user.name] = _line(in_file)
    return [*by_name.values()]


def with_users(text: str, user_lines: Sequence[str]) -> str:
    """Return a configuration with these lines in place of those of the same users."""
    replaced = [line.split()[:2] for line in user_lines]
    kept = [line for line in text.splitlines() if line.split()[:2] not in replaced]
    return "\n".join((*kept, *user_lines)) + "\n"


def _named(security: Security, names: Collection[str]) -> Iterator[UserSpec]:
    """Return the users with these names. `default` and the user for replication come last."""
    last = (DEFAULT, security.replication.user if security.replication else DEFAULT)
    users = (*security.others, *security.member_users, security.default)
    return (user for user in sorted(users, key=lambda user: user.name in last) if user.name in names)


def _limit(user: UserSpec) -> Command:
    if not user.enabled:
        return switch_off(user.name)
    if user.name == DEFAULT:
        return acl_set_user(user.name, "on", *_ANEW, *user.rules)
    if user.name.startswith(MEMBER_PREFIX):
        return acl_set_user(user.name, "resetpass", *(Secret(f"#{one}") for one in hashes_of(user)))
    return retire_command(user)


def _is_set(found: User | None, user: UserSpec) -> bool:
    if found is None or not user.enabled:
        return found is not None
    takes = {*hashes_of(user)} <= found.hashes
    return found.active and not found.open and takes and _has_rules(found, user)


def _exceeds(found: User, user: UserSpec) -> bool:
    if not user.enabled:
        return found.active or found.open or bool(found.hashes)
    return user.name != DEFAULT and bool(retired_hashes(user) & found.hashes)


def _has_rules(found: User, user: UserSpec) -> bool:
    """Databases count only if `cluster.yml` names some: older servers would reject the rule that resets them."""
    rules = split_rules(found.rules)
    if not any(map(names_databases, user.rules)):
        rules = tuple(rule for rule in rules if not names_databases(rule))
    return grants(" ".join(rules)) == grants(" ".join(user.rules))


def _line(user: UserSpec, *, is_open: bool = False) -> str:
    passwords = ("nopass",) if is_open else (f"#{one}" for one in hashes_of(user))
    words = (user.name, "on" if user.enabled else "off", *passwords, *user.rules)
    return " ".join(("user", *(quote(word) if {*word} & {*"\"'\\"} else word for word in words)))
