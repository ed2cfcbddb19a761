"""The users of Sentinels. They have the same names and passwords there as on servers, but other rights. Pure."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.engines.acl_roles import Role, grants
from shardwright.model.auth_state import DEFAULT, AuthState
from shardwright.model.login import Login
from shardwright.model.wire import Command
from shardwright.server.accounts import User
from shardwright.server.commands import acl_set_user
from shardwright.server.logins import accepted, valid
from shardwright.server.stranger_user import stranger_login
from shardwright.server.users import Users, member_lines
from shardwright.spec.model import Security, UserSpec

EXPORTER_RULES = (
    "+info",
    "+client|setname",
    "+sentinel|masters",
    "+sentinel|ckquorum",
    "+sentinel|sentinels",
    "+sentinel|slaves",
    "+sentinel|get-master-addr-by-name",
)
"""What exporters and proxies need of a Sentinel. Sentinels reject the rules of servers, because they lack most commands."""
CLIENT_RULES = (
    "&*",
    *("+@connection", "-@admin", "-@dangerous"),
    *EXPORTER_RULES,
    *("+role", "+sentinel|master", "+sentinel|replicas"),
    *("+subscribe", "+psubscribe", "+unsubscribe", "+punsubscribe"),
)
"""What clients need to find the primary and to hear of failovers. Not PUBLISH: it can announce another primary.

Libraries begin each connection with commands such as CLIENT SETINFO and CLIENT TRACKING. These are allowed by their
category, because Redis 7.0 does not start with a rule for a command that it lacks.
"""
ALIAS_RULES = ("+sentinel|get-primary-addr-by-name", "+sentinel|primary", "+sentinel|primaries")
"""Valkey 8.0's names for three of the `CLIENT_RULES`. They allow no more, so no comparison counts them.

Other programs reject them. So no deployed file has them: the guard adds them at a start (`copy_configuration.sh`).
"""
_ALL = ("~*", "&*", "+@all")
_RULES = {Role.OPERATOR: _ALL, Role.SENTINEL: _ALL, Role.EXPORTER: EXPORTER_RULES, Role.NONE: ()}
_COMMANDS = frozenset(
    {"acl", "auth", "client", "command", "hello", "info", "ping", "role", "sentinel", "shutdown"}
    | {"publish", "subscribe", "psubscribe", "unsubscribe", "punsubscribe"}
)
"""All commands that Sentinels have."""


def sentinel_security(security: Security) -> Security:
    """The users and passwords that Sentinels get."""
    security = replace(security, denials=())
    if security.sidecar is not None:
        security = replace(security, sidecar=replace(security.sidecar, rules=EXPORTER_RULES))
    if security.open_sentinels:
        security = replace(security, open=True, users=(UserSpec(DEFAULT, Role.APP), *security.others))
    return replace(security, users=tuple(replace(u, rules=_RULES.get(u.role, CLIENT_RULES)) for u in security.users))


def sentinel_member_lines(security: Security, running: Collection[Users]) -> list[str]:
    """`member_lines` for the files of Sentinels. A line for `default` would close open ones."""
    if not security.closed:
        return []
    lines = member_lines(sentinel_security(security), running)
    return [line for line in lines if not security.open_sentinels or line.split()[1] != DEFAULT]


def alias_commands(security: Security, names: Collection[str]) -> list[Command]:
    """Give `ALIAS_RULES` back to clients whose rules were just set. A Sentinel without these commands refuses that."""
    wanted = sentinel_security(security)
    users = (*wanted.users, *wanted.member_users)
    return [acl_set_user(one.name, *ALIAS_RULES) for one in users if one.name in names and one.rules == CLIENT_RULES]


def needs_no_password(user: User) -> bool:
    """Whether anyone can act as this user."""
    return user.active and user.open


def sentinel_standing(found: Users, security: Security) -> AuthState:
    """Which logins a Sentinel with these users accepts, compared with `cluster.yml`."""
    wanted, default = sentinel_security(security), found[DEFAULT]
    standing = accepted(reworded(found, wanted), wanted)
    if wanted.default.rules != _ALL:
        # It is limited last. Until then, it may be the login of this run, or of other Sentinels.
        standing = replace(standing, to_set=standing.to_set - {DEFAULT})
    if security.open_sentinels:
        # `default` gets no password. One that it still has goes with a restart, and its rights stay until then.
        to_limit = standing.to_limit if needs_no_password(default) else standing.to_limit - {DEFAULT}
        return replace(standing, takes=valid(security), unnamed=0, to_limit=to_limit)
    if wanted.default.rules == _ALL and _grants(default.rules) == _grants(" ".join(CLIENT_RULES)):
        # It was open. The others can't log in as `default` before that has its rights again.
        return replace(standing, to_set=standing.to_set | {DEFAULT}, to_limit=standing.to_limit - {DEFAULT})
    return standing


def sentinel_login(security: Security) -> Login | None:
    """How Sentinels log in to servers and to each other: as the first user with their role, else as shardwright does.

    The name of the user `default` is empty. None if no password is needed.
    """
    login = next(iter(security.member_user(Role.SENTINEL).logins), None)
    return replace(login, user="") if login is not None and login.user == DEFAULT else login


def sent_login(security: Security) -> Login | None:
    """What Sentinels send with AUTH. Without a password, members refuse it, and the Sentinels go on as `default`."""
    return sentinel_login(security) or stranger_login(security)


def reworded(found: Users, security: Security) -> Users:
    """The users of a Sentinel, with the rules of `security` wherever these allow the same.

    Redis 7.0 lists rights by category, and a category has fewer commands on a Sentinel than on a server.
    """
    wanted = {user.name: " ".join(user.rules) for user in (*security.users, *security.member_users)}
    same = (name for name in wanted if name in found and _grants(found[name].rules) == _grants(wanted[name]))
    return {**found, **{name: replace(found[name], rules=wanted[name]) for name in same}}


def _grants(rules: str) -> tuple[frozenset[str], set[str]]:
    patterns, commands = grants(" ".join(rule for rule in rules.split() if rule not in ALIAS_RULES))
    return patterns, {command for command in commands if command.partition("|")[0] in _COMMANDS}
