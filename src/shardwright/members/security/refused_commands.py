"""Warns of applications that get NOPERM. Pure.

ACL LOG has the refused command, but not its arguments. For CONFIG, the usual one is `notify-keyspace-events`: Spring
Session reads it at its start, in order to set it, and does not start if it may not.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Mapping

from shardwright.engines.acl_roles import DELETE_DOCUMENTS, Role
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.server.accounts import EVENTS, Accounts
from shardwright.server.replies import printable
from shardwright.spec.model import Security, UserSpec

_CONFIG = frozenset({"config|get", "config|set"})
_CONFIG_HINT = (
    f'if it needs keyspace events, as Spring Session does, write  {EVENTS}: "Egx"  under settings in cluster.yml, and '
    f"run  shardwright deploy {ENVIRONMENT}  Then stop its CONFIG calls (in Spring: the bean ConfigureRedisAction.NO_OP)"
)
_OWN_QUESTIONS = frozenset(
    {"acl|list", "acl|cat", "command|info", "config|get", "config|set", "info", "module|list", "role"}
)
"""While its own login fails, shardwright tries those of the other users. It always begins with ACL LIST."""
_OWN_ROLES = (Role.EXPORTER, Role.REPLICATION, Role.SENTINEL)
"""Exporters and our scripts try more than these roles allow, and do without it."""
_COMMAND = re.compile(r"[a-z][a-z0-9_.-]*(\|[a-z0-9-]+)?")


def refused_commands(told: Mapping[Seat, Accounts], security: Security) -> Iterator[Finding]:
    """Warnings for each user of `cluster.yml` that was refused a command within the last hour."""
    for user in security.users:
        if user.role in _OWN_ROLES:
            continue
        configuring: list[Seat] = []
        others: dict[Seat, set[str]] = {}
        for seat, accounts in sorted(told.items()):
            commands = {command for name, command in accounts.refusals if name == user.name}
            if "acl|list" in commands:
                commands -= _OWN_QUESTIONS
            if user.all_previous:
                commands.discard("ping")  # with that, shardwright tries whether the previous password works
            # The advice about keyspace events is of no use on a server that sends them already.
            if user.role is Role.APP and commands & _CONFIG and not accounts.sends_events:
                configuring.append(seat)
                commands -= _CONFIG
            if commands:
                others[seat] = commands
        if configuring:
            yield _finding("config-refused", user, "CONFIG", configuring, _CONFIG_HINT)
        if others:
            commands = {command for names in others.values() for command in names}
            ordinary = {command for seat in others for command in told[seat].ordinary}
            yield _finding("command-refused", user, _names(commands), [*others], _hint(user, commands, ordinary))


def _finding(code: str, user: UserSpec, commands: str, seats: list[Seat], hint: str) -> Finding:
    text = f"a client of the user {user.name} got NOPERM for {commands} within the last hour, on {listed(seats)}"
    return Finding(code, Severity.WARNING, user.name, text, hint)


def _hint(user: UserSpec, commands: set[str], ordinary: Collection[str]) -> str:
    """Suggests no rule that would let an application harm the server, or that would undo one of the user's."""
    allowable = {command for command in commands if command in ordinary or command == "keys"}
    allowable -= {*DELETE_DOCUMENTS, *(rule[1:].lower() for rule in user.rules if rule.startswith("-"))}
    allowable = {command for command in allowable if _COMMAND.fullmatch(command)}
    parts = []
    if allowable:
        rules = json.dumps([f"+{command}" for command in sorted(allowable)])
        parts.append(
            f"if the application needs {_names(allowable)}, add  rules: {rules}  under users.{user.name}, and run  "
            f"shardwright deploy {ENVIRONMENT}"
        )
    if "keys" in allowable:
        parts.append("KEYS blocks the server while it reads all key names, so prefer SCAN where you can")
    if rest := commands - allowable:
        parts.append(f"stop the calls of {_names(rest)}: ACL LOG on that server shows which client sends them")
    return "; ".join(parts)


def _names(commands: Collection[str]) -> str:
    return ", ".join(printable(command).upper().replace("|", " ") for command in sorted(commands))
