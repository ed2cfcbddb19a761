"""Warns of the users and rights that somebody has changed with ACL SETUSER, and that a plan would reset. Pure.

Passwords are not compared here: a deploy asks for a consent before it drops one that it does not know.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from shardwright.engines.acl_roles import Role, grants, names_databases
from shardwright.members.replaced.live_servers import Effects, LiveServer, is_exception
from shardwright.model.auth_state import DEFAULT, MEMBER_PREFIX, OPERATOR
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.server.accounts import User
from shardwright.server.replies import printable
from shardwright.spec.checks.users import is_user_name
from shardwright.spec.model import Security, UserSpec

Rules = str | None
"""The rules of a user; None if it can't log in."""
_DEPLOY = f"and run  shardwright deploy {ENVIRONMENT}"


def replaced_rights(security: Security, servers: Mapping[Seat, LiveServer], effects: Effects) -> list[Finding]:
    """One warning for each state of a user and what becomes of it, with the line for `cluster.yml` that keeps it."""
    declared = {user.name: user for user in (security.default, *security.others)}
    places: dict[tuple[str, Rules, str], list[Seat]] = {}
    for seat in sorted(servers):
        for name in _changed_by_hand(declared, servers[seat], servers):
            if cause := _cause(name, seat, servers, effects):
                places.setdefault((name, _rules(servers[seat].users, name), cause), []).append(seat)
    findings = []
    for (name, rules, cause), seats in places.items():
        if name in declared:
            user = replace(declared[name], rules=servers[seats[0]].known.fit(declared[name].rules))
            findings.append(_other_rights(user, rules, cause, seats, security))
        else:
            findings.append(_lost_user(servers[seats[0]].users[name], cause, seats, security))
    return findings


def rights_change(user: UserSpec, server: LiveServer) -> str:
    """What a deploy does to this user of a server, in words; empty if nothing, or if the server lists no users."""
    wanted, live = _fitted(_wanted(user), server), _rules(server.users, user.name)
    if not server.users or _same(wanted, live):
        return ""
    if wanted is None:
        return "can no longer log in"
    return "is added" if live is None else _change(live, wanted)


def _changed_by_hand(
    declared: Mapping[str, UserSpec], server: LiveServer, servers: Mapping[Seat, LiveServer]
) -> Iterator[str]:
    if not server.users:  # it does not list them
        return
    in_file = server.file.users if server.file is not None else None
    for name in sorted({*server.users, *declared}):
        declared_rules = _wanted(declared.get(name))
        wanted, live = _fitted(declared_rules, server), _rules(server.users, name)
        if name.startswith(MEMBER_PREFIX) or _same(wanted, live):
            continue
        written = None if in_file is None else _fitted(_rules(in_file, name), server)
        if in_file is not None and _same(written, live):
            continue  # an earlier cluster.yml has asked for it
        # Under a file that is up to date, only ACL SETUSER explains the rights. Otherwise, an earlier `apply` may do so.
        is_up_to_date = in_file is not None and _same(wanted, written)
        peers = [_same(_fitted(declared_rules, peer), _rules(peer.users, name)) for peer in servers.values()]
        if name not in declared or is_up_to_date or is_exception(peers):
            yield name


def _rules(users: Mapping[str, User], name: str) -> Rules:
    return users[name].rules if name in users and users[name].active else None


def _wanted(user: UserSpec | None) -> Rules:
    return " ".join(user.rules) if user is not None and user.enabled else None


def _fitted(rules: Rules, server: LiveServer) -> Rules:
    return None if rules is None else server.known.fit_text(rules)


def _same(one: Rules, other: Rules) -> bool:
    return one is other if one is None or other is None else grants(one) == grants(other)


def _cause(name: str, seat: Seat, servers: Mapping[Seat, LiveServer], effects: Effects) -> str:
    """When or where clients lose the user as this server has it, in words; empty if the plan does nothing to it."""
    if (seat, name) in effects.users:
        return "after this run"
    if seat in effects.restarted:
        return "after a restart"
    rules = _rules(servers[seat].users, name)
    heirs = effects.heirs_of(seat, servers)
    if any(heir is None or not _same(rules, _rules(heir.users, name)) for heir in heirs):
        return "on new primaries and replicas"
    return ""


def _lost_user(user: User, cause: str, seats: list[Seat], security: Security) -> Finding:
    name = printable(user.name)
    message = f"the user {name} was made on {listed(seats)}, but is not in cluster.yml: {cause}, it can't log in"
    if is_user_name(user.name):
        hint = _add_user(user.name, user.rules, security)
    else:
        hint = "to keep it, add it under users in cluster.yml, with a name of letters, digits, '.', '_', '@' and '-'"
    return Finding("user-kept", Severity.WARNING, name, message, hint)


def _other_rights(user: UserSpec, live: Rules, cause: str, seats: list[Seat], security: Security) -> Finding:
    wanted, section = _wanted(user), f"users.{user.name}"
    if wanted is None:
        assert live is not None
        found, result, hint = "was switched on", "can't log in", _add_user(user.name, live, security)
    elif live is None:
        found, result = "was switched off or deleted", "can log in again"
        hint = (
            f"to keep it off, write  {_entry(user.name, f'role: {Role.NONE}')}  under users in cluster.yml, {_DEPLOY}"
        )
    else:
        found, result = "has other rights than in cluster.yml", _change(live, wanted)
        line = f"acl: {json.dumps(live)}"
        hint = f"to keep them, write  {line}  under {section}, in place of any keys, channels and rules, {_DEPLOY}"
        if all(other.name != user.name for other in security.users):
            hint = _add_user(DEFAULT, live, security)
    message = f"on {listed(seats)}, the user {user.name} {found}: {cause}, it {result}"
    return Finding("drift-user-rights", Severity.WARNING, user.name, message, hint)


def _add_user(name: str, rules: str, security: Security) -> str:
    """The hint with a whole entry. Servers know only the hash of a password, and that is never shown."""
    role = Role.OPERATOR if name == DEFAULT else Role.APP
    fields, notes = f"role: {role}, acl: {json.dumps(rules)}", ""
    if name != DEFAULT:
        variable = re.sub("[^A-Z0-9]", "_", name.upper()) + "_PASSWORD"
        variable = f"USER_{variable}" if variable[0].isdigit() else variable
        fields += f", password: {{env: {variable}}}"
        notes += f", put its password into {variable}"
    # Beside users, `default` can only stay open if the spec says so, and if shardwright has a login of its own.
    if not security.closed:
        operator = _entry(OPERATOR, f"role: {Role.OPERATOR}, password: {{env: OPERATOR_PASSWORD}}")
        notes += f", add  {operator}  with a new password, have  open: true  under security"
    return f"to keep it, write  {_entry(name, fields)}  under users in cluster.yml{notes}, {_DEPLOY}"


def _entry(name: str, fields: str) -> str:
    """The name is quoted, because YAML reads some names as numbers."""
    return f"{json.dumps(name)}: {{{fields}}}"


def _change(live: str, wanted: str) -> str:
    """What a user gains and loses, in words."""
    parts = []
    if gained := _beyond(wanted, live):
        parts.append(f"gains {printable(listed(gained))}")
    if lost := _beyond(live, wanted):
        parts.append(f"loses {printable(listed(lost))}")
    return ", and ".join(parts) or "has those of cluster.yml"


def _beyond(rules: str, other: str) -> list[str]:
    """The patterns and commands that `rules` allow, and the `other` rules do not."""
    (patterns, commands), (other_patterns, other_commands) = grants(rules), grants(other)
    rights = []
    for pattern in sorted(patterns - other_patterns):
        everything = {"~": "~*", "%": "~*", "&": "&*"}.get(pattern[0])
        if not pattern.startswith("-") and not names_databases(pattern) and everything not in other_patterns:
            rights.append(pattern)
    # A limit that only the other rules have: a denied newer command, or a list of databases.
    limits = sorted(other_patterns - patterns)
    rights += [f"+{limit[1:]}" for limit in limits if limit.startswith("-")]
    if any(map(names_databases, limits)) and not any(map(names_databases, patterns)):
        rights.append("alldbs")
    return [*dict.fromkeys((*rights, *(f"+{name}" for name in sorted(commands - other_commands))))]
