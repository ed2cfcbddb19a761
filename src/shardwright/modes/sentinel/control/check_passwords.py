"""`check_passwords`: servers and Sentinels must accept the password of `cluster.yml`, and nobody without a password."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from shardwright.members.run_context import RunContext
from shardwright.members.security.control.password_rotation import Rotation, Survey
from shardwright.members.security.control.read_users import old_password_findings, read_users, with_other_password
from shardwright.members.security.password_findings import standing_findings
from shardwright.members.security.user_findings import (
    Told,
    administrators,
    exposed,
    further_users,
    unread,
    user_findings,
)
from shardwright.members.security.wide_rights import hello_publishers
from shardwright.model.auth_state import DEFAULT, AuthState
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.modes.sentinel.control.open_sentinels import still_closed
from shardwright.modes.sentinel.control.sentinel_passwords import read_sentinels, revocations
from shardwright.modes.sentinel.sentinel_users import sent_login, sentinel_login
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology
from shardwright.server.accounts import Accounts
from shardwright.server.logins import listed_users
from shardwright.spec.model import Security


def check_passwords(
    topology: Topology, state: State, context: RunContext, *, old_passwords: bool = True
) -> Iterator[Finding]:
    """Check who can log in, and whether servers and Sentinels could log in to a new primary.

    With `old_passwords`, it also tries the previous and retired ones. Servers log the refused logins.
    """
    told = read_users(context.transport, state.servers, context.security, refusals=bool(context.security.users))
    rotation = context.rotation
    unlike = () if topology.standalone else with_other_password(told, context.security.replication)
    yield from user_findings([topology.nodes], told, context.security, unlike=unlike)
    yield from unread(state.servers, told, context.security)
    if not topology.standalone:
        yield from _failover_rights(told, context.security)
        yield from hello_publishers(context.security)
    if not context.security.requires_login:
        yield from exposed(topology.name, {seat: view.at for seat, view in state.servers.items()}, told)
    if context.security.closed and rotation is not None:
        if old_passwords:
            open_members = state.sentinels if context.security.open_sentinels else ()
            yield from old_password_findings((*state.servers, *state.sentinels), rotation, open_members)
        sentinels = read_sentinels(state.sentinels, rotation)
        servers = rotation.survey(state.servers)
        yield from _logins(topology, servers.standings, sentinels.standings, rotation)
        yield from revocations(rotation, servers, sentinels).findings()
        yield from unread(state.sentinels, sentinels.standings, context.security)
        yield from _sentinel_users(sentinels, told, context.security)
    elif context.security.restricts and rotation is not None:
        yield from standing_findings(rotation.survey(state.servers).standings)
        if sent_login(context.security) is not None:
            yield from _other_logins(read_sentinels(state.sentinels, rotation).standings)


def _failover_rights(told: Told, security: Security) -> Iterator[Finding]:
    """Servers that would refuse the commands of a failover. Sentinels find that out only when they need them."""
    login = sentinel_login(security)
    name = (login.user if login is not None else "") or DEFAULT
    for seat, accounts in told.items():
        if name in accounts.users and not accounts.users[name].promotes:
            text = (
                f"Sentinels can't change the role of {seat}: their user {name} may not run the commands of a failover"
            )
            hint = (
                f"run there: ACL SETUSER {name} on +info +multi +exec +slaveof +replicaof +config|rewrite +client|kill"
            )
            yield Finding("failover-denied", Severity.ERROR, seat.name, text, hint)


def _sentinel_users(sentinels: Survey, of_servers: Told, security: Security) -> Iterator[Finding]:
    """Whoever administers a Sentinel can send all clients to another server."""
    told = {seat: Accounts(listed_users(replies)) for seat, replies in sentinels.replies.items()}
    named = {DEFAULT, *(user.name for user in (*security.users, *security.member_users))}
    yield from administrators(told, named, "Sentinel")
    # Those that servers have, too, are reported there.
    yield from further_users(told, named.union(*(accounts.users for accounts in of_servers.values())), "Sentinel")


def _other_logins(sentinels: Mapping[Seat, AuthState]) -> Iterator[Finding]:
    for seat in (seat for seat, one in sentinels.items() if not one.replicates):
        text = f"{seat} does not log in to other Sentinels as cluster.yml specifies (sentinel-user, sentinel-pass)"
        yield Finding("user-unlike", Severity.WARNING, seat.name, text, "run a deploy: it sets them")


def _logins(
    topology: Topology, servers: Mapping[Seat, AuthState], sentinels: Mapping[Seat, AuthState], rotation: Rotation
) -> Iterator[Finding]:
    found = [*standing_findings({**servers, **sentinels}, stale_files=rotation.stale_files)]
    found += _other_logins(sentinels)
    for seat in still_closed(sentinels, rotation):
        text = f"{seat} rejects clients without a password, but cluster.yml has sentinel.open"
        found.append(Finding("user-unlike", Severity.ERROR, seat.name, text, "run a deploy: it restarts the Sentinel"))
    yield from found
    if servers and not found and rotation.security.requires_login:
        text = (
            f"{len(servers)} servers and {len(sentinels)} Sentinels accept the password, and reject clients without it"
        )
        text = "the server accepts the password, and rejects clients without it" if topology.standalone else text
        if rotation.security.open_sentinels:
            text = (
                f"{len(servers)} servers need the password; without it, {len(sentinels)} Sentinels allow only look-ups"
            )
        yield Finding("passwords-alike", Severity.OK, topology.name, text)
