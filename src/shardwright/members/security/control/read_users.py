"""Reads which users can log in to each server, and how replicas log in to their primaries.

Read-only; keeps no password.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from shardwright.members.security.control.password_rotation import Rotation
from shardwright.members.security.password_findings import previous_findings, retired_findings
from shardwright.model.auth_state import DEFAULT, REPLICA
from shardwright.model.login import Login
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import TIMEOUT, Transport
from shardwright.server.accounts import (
    ASKED,
    GUARDED,
    LAST_REFUSALS,
    Accounts,
    hash_of,
    ordinary_commands,
    read_accounts,
    recent_refusals,
)
from shardwright.server.known_rules import read_known_rules, rule_questions
from shardwright.spec.model import Security


def read_users(
    transport: Transport,
    seats: Iterable[Seat],
    security: Security | None = None,
    *,
    timeout: float = TIMEOUT,
    refusals: bool = False,
) -> dict[Seat, Accounts]:
    """The accounts of all servers that report them.

    With `security`, it reads which of its rules each server knows. With `refusals`, it reads those, too.
    """
    security = security or Security()
    about_rules = rule_questions(security)
    questions = (*ASKED, *about_rules, *([LAST_REFUSALS] if refusals else []))
    told = {}
    for seat, answer in transport.ask(dict.fromkeys(seats, questions), timeout=timeout).items():
        if isinstance(answer, Silence) or (accounts := read_accounts(answer[: len(ASKED)])) is None:
            continue
        known = read_known_rules(answer[len(ASKED) : len(ASKED) + len(about_rules)], security)
        told[seat] = replace(accounts, known=known, refusals=recent_refusals(answer[-1]) if refusals else frozenset())
    # Only a server knows the categories of its modules' commands, and of those that are newer than our tables.
    if refusing := [seat for seat, accounts in told.items() if accounts.refusals]:
        for seat, answer in transport.ask(dict.fromkeys(refusing, GUARDED), timeout=timeout).items():
            if not isinstance(answer, Silence):
                commands = (command for _, command in told[seat].refusals)
                told[seat] = replace(told[seat], ordinary=ordinary_commands(commands, answer))
    return told


def with_other_password(accounts: Mapping[Seat, Accounts], login: Login | None) -> frozenset[Seat]:
    """The servers that would log in to a new primary with a wrong password.

    Their current link may still be up, because it was opened with an older password. It breaks at the next failover.
    """
    # Adopted servers keep their own login until a deploy. `user_findings` checks that their peers accept it.
    if login is not None and login.user == REPLICA:
        accounts = {seat: found for seat, found in accounts.items() if found.login_user == REPLICA}
    wanted = hash_of(login.password if login else None)
    return frozenset(seat for seat, found in accounts.items() if found.login_hash != wanted)


def old_password_findings(
    members: Sequence[Seat], rotation: Rotation, open_members: Collection[Seat] = ()
) -> Iterator[Finding]:
    """Findings about the previous and retired passwords of all users, from attempts to log in with them.

    On `open_members`, `default` is meant to accept any password.
    """
    for user in (rotation.security.default, *rotation.security.others):
        seats = [seat for seat in members if user.name != DEFAULT or seat not in open_members]
        field = "security" if user.name == DEFAULT else f"users.{user.name}"
        if user.retired is not None:
            yield from retired_findings(seats, rotation.try_login(Login(user.retired, user.name), seats)[0], field)
        if user.previous is not None and user.enabled:
            yield from previous_findings(seats, rotation.try_login(Login(user.previous, user.name), seats)[0], field)
        for secrets, judge in ((user.also_retired, retired_findings), (user.also_valid, previous_findings)):
            for secret in secrets:
                findings = judge(seats, rotation.try_login(Login(secret, user.name), seats)[0], field)
                # The others name fields to edit, and cluster.yml does not have these passwords.
                yield from (finding for finding in findings if finding.severity is Severity.ERROR)
