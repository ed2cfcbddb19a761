"""Warns of applications that try to configure the servers, and get NOPERM. Pure.

ACL LOG has the refused command, but not its arguments. The usual one is `notify-keyspace-events`: Spring Session reads
it at its start, in order to set it, and does not start if it may not.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from shardwright.engines.acl_roles import Role
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.server.accounts import EVENTS, Accounts
from shardwright.spec.model import Security

_HINT = (
    f'if it needs keyspace events, as Spring Session does, write  {EVENTS}: "Egx"  under settings in cluster.yml, and '
    f"run  shardwright deploy {ENVIRONMENT}  Then stop its CONFIG calls (in Spring: the bean ConfigureRedisAction.NO_OP)"
)


def refused_config(told: Mapping[Seat, Accounts], security: Security) -> Iterator[Finding]:
    """One warning for each user with the role `app`. Servers that already send keyspace events do not count."""
    for user in security.users:
        seats = [seat for seat, accounts in sorted(told.items()) if _has_refused(accounts, user.name)]
        if seats and user.role is Role.APP:
            text = f"a client of the user {user.name} got NOPERM for CONFIG within the last hour, on {listed(seats)}"
            yield Finding("config-refused", Severity.WARNING, user.name, text, _HINT)


def _has_refused(accounts: Accounts, name: str) -> bool:
    commands = {command for user, command in accounts.refusals if user == name}
    # While its own login fails, shardwright tries those of the other users. It sends ACL LIST, too.
    if accounts.sends_events or "acl|list" in commands:
        return False
    return not commands.isdisjoint(("config|get", "config|set"))
