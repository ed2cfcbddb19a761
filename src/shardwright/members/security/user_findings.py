"""Checks users: are they the same on all servers, is any open to everyone, can replicas log in to new primaries?

Servers do not copy users to their replicas, so a user that exists on one node only can't log in after a failover. A
working link proves nothing about the next one: it was opened with the user and password of that time.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import reduce
from ipaddress import ip_address
from operator import or_

from shardwright.engines.acl_roles import Role, grants
from shardwright.members.security.refused_commands import refused_commands
from shardwright.members.security.wide_rights import function_writers
from shardwright.model.auth_state import DEFAULT, MEMBER_PREFIX, identity_in
from shardwright.model.endpoint import host_port
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.server.accounts import Accounts, User, hashes_of, retired_hashes
from shardwright.server.known_rules import KnownRules, role_grants
from shardwright.spec.model import Security, UserSpec

Told = Mapping[Seat, Accounts]


def user_findings(
    shards: Iterable[Sequence[Seat]], told: Told, security: Security, *, unlike: Collection[Seat]
) -> Iterator[Finding]:
    """Report replicas that could not log in, users that differ between nodes, and unexpected rights.

    Args:
        shards: the members of each shard.
        told: the accounts of all servers that report them.
        security: the users of `cluster.yml`. If it sets a password, other checks report an open default user.
        unlike: servers that would log in to a new primary with a wrong password.
    """
    strangers = _strangers(told, security)
    for seat, identity in strangers.items():
        message = f"a server of the deployment {identity} answers at {seat.name}; this one is {security.identity}"
        hint = "correct that address in cluster.yml or in your network; do not change the users of that server"
        yield Finding("replication-login", Severity.ERROR, seat.name, message, hint)
    # The hints of the other checks would let replicas copy a stranger.
    told = {seat: accounts for seat, accounts in told.items() if seat not in strangers}
    yield from _refused(shards, told, [seat for seat in unlike if seat not in strangers])
    yield from _differing(told, security)
    named = {DEFAULT, *(user.name for user in (*security.users, *security.member_users))}
    yield from administrators(told, named)
    yield from further_users(told, named)
    yield from function_writers(security)
    yield from refused_commands(told, security)


def unread(answering: Iterable[Seat], told: Collection[Seat], security: Security) -> Iterator[Finding]:
    """A warning for each server or Sentinel that answers, but does not list its users. No other check covers them."""
    name = (security.login.user if security.login is not None else "") or DEFAULT
    for seat in (seat for seat in answering if seat not in told):
        message = f"{seat.name} does not list its users and logins, so they were not checked"
        yield Finding("users-unread", Severity.WARNING, seat.name, message, f"run there: ACL SETUSER {name} +@all")


def _strangers(told: Told, security: Security) -> dict[Seat, str]:
    """The servers of other deployments, with their identities."""
    own = security.member_user(Role.REPLICATION).name
    if not security.identity or all(accounts.login_user != own for accounts in told.values()):
        return {}  # all have another identity after a restore into another namespace
    strangers = {}
    for seat, accounts in told.items():
        identity = identity_in(accounts.login_user)
        if identity not in ("", security.identity) and own not in accounts.users:
            strangers[seat] = identity
    return strangers


def _refusing(shards: Iterable[Sequence[Seat]], told: Told) -> dict[Seat, tuple[Seat, ...]]:
    """For each server, the members of its shard that would refuse it as a replica."""
    found = {}
    for shard in shards:
        members = [seat for seat in shard if seat in told]
        for seat in members:
            closed = tuple(m for m in members if m != seat and not told[m].admits(told[seat]))
            if closed:
                found[seat] = closed
    return found


def _refused(shards: Iterable[Sequence[Seat]], told: Told, unlike: Collection[Seat]) -> Iterator[Finding]:
    for seat in sorted(unlike):
        message = f"{seat.name} would log in to a new primary with a password other than the cluster's"
        hint = f"run there: CONFIG SET masterauth CLUSTER_PASSWORD  then: shardwright verify {ENVIRONMENT}"
        yield Finding("replication-password", Severity.ERROR, seat.name, message, hint)
    for seat, closed in _refusing(shards, told).items():
        if seat in unlike:
            continue
        others = ", ".join(member.name for member in closed)
        message = f"{seat.name} could not replicate from {others} after a failover: its login is refused"
        hint = "CONFIG SET masteruser and masterauth there to what the other members of its shard have"
        yield Finding("replication-login", Severity.ERROR, seat.name, message, hint)


def _differing(told: Told, security: Security) -> Iterator[Finding]:
    """It is an error only for users and passwords of `cluster.yml`. A reverted edit leaves others on some servers."""
    named = {user.name: user for user in (security.default, *security.others, *security.member_users)}
    # In the middle of an upgrade, only some servers can have the rules for new commands.
    known = reduce(or_, (accounts.known for accounts in told.values()), role_grants(security))
    for name in sorted({name for accounts in told.values() for name in accounts.users}):
        users = {seat: _fitted(accounts.users.get(name), known) for seat, accounts in told.items()}
        found = {seat: _compared(user) for seat, user in users.items()}
        usual, _ = Counter(found.values()).most_common(1)[0]
        others = sorted(seat.name for seat, user in found.items() if user != usual)
        if not others:
            continue
        is_error = name in named and _differ_in_named_parts(users.values(), named[name])
        message = f"the user {name} is not the same on {', '.join(others)} as on the other nodes"
        hint = (
            "compare ACL LIST; set the same user on every node, since servers do not copy users to each other. If "
            "you have undone a change of password, give the new password as retired, and deploy"
        )
        severity = Severity.ERROR if is_error else Severity.WARNING
        yield Finding("users-differ", severity, ", ".join(others), message, hint)


def _fitted(user: User | None, known: KnownRules) -> User | None:
    return None if user is None else replace(user, rules=known.fit_text(user.rules))


def _differ_in_named_parts(users: Iterable[User | None], wanted: UserSpec) -> bool:
    named = retired_hashes(wanted).union(hashes_of(wanted))
    return len({_compared(replace(user, hashes=user.hashes & named) if user else None) for user in users}) > 1


def _compared(user: User | None) -> object:
    """The parts of a user that must be the same on every node.

    The wording of rules does not count, nor do the rights of a disabled user. A disabled user without a password is
    the same as none: servers forget it one by one, as they restart.
    """
    if user is None or not user.active:
        return frozenset() if user is None else user.hashes
    return user.open, user.hashes, grants(user.rules)


def administrators(told: Told, named: Collection[str], noun: str = "node") -> Iterator[Finding]:
    """Users with all rights that `cluster.yml` does not name. `noun` says what the seats of `told` are."""
    places: dict[tuple[str, bool], list[str]] = {}
    for seat, accounts in told.items():
        for user in accounts.users.values():
            if user.name not in named and user.administers:
                places.setdefault((user.name, user.open), []).append(seat.name)
    for (name, is_open), where in sorted(places.items()):
        does = "may run every command" + (" and needs no password" if is_open else "")
        message = f"the user {name} {does} on {len(where)} of {len(told)} {noun}s, and is not in cluster.yml"
        severity, code = (Severity.ERROR, "user-open") if is_open else (Severity.WARNING, "user-unnamed")
        yield Finding(code, severity, name, message, f"if nobody needs it: ACL DELUSER {name} on every {noun}")


def further_users(told: Told, named: Collection[str], noun: str = "node") -> Iterator[Finding]:
    """Other users that can log in, and that `cluster.yml` does not name. A deploy turns off those of the members."""
    found: Counter[str] = Counter()
    for accounts in told.values():
        for name, user in accounts.users.items():
            if name not in named and not name.startswith(MEMBER_PREFIX) and user.active and not user.administers:
                found[name] += 1
    for name, number in sorted(found.items()):
        message = f"{number} of {len(told)} {noun}s have the user {name}, which is not in cluster.yml"
        hint = (
            "to keep it, add it under users in cluster.yml. A deploy removes it if an earlier deploy has added it; "
            f"otherwise run ACL DELUSER {name} on every {noun}"
        )
        yield Finding("user-kept", Severity.INFO, name, message, hint)


def exposed(name: str, addresses: Mapping[Seat, tuple[str, int]], told: Told) -> Iterator[Finding]:
    """Servers without a password whose address other hosts can reach. `name` is that of the deployment."""
    places = [
        host_port(*addresses[seat])
        for seat, accounts in told.items()
        if not accounts.protected and _is_open(accounts) and _reached(addresses[seat][0])
    ]
    if places:
        message = (
            f"anyone who reaches {places[0]} can run every command: {len(places)} nodes accept clients without a "
            "password"
        )
        hint = "set security.password in cluster.yml and deploy, or let only clients reach these ports"
        yield Finding("access-open", Severity.WARNING, name, message, hint)


def _is_open(accounts: Accounts) -> bool:
    user = accounts.users.get(DEFAULT)
    return user is not None and user.open and user.administers


def _reached(address: str) -> bool:
    try:
        return not ip_address(address).is_loopback
    except ValueError:
        return True
