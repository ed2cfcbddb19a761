"""Finds the `Security.identity` of a deployment on hosts, before a run plans anything.

A member that lacks the users of the others is locked out. So a deployment that has none gets them only from a deploy
that reaches every member, and keeps its logins until then.
"""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.app.environment import Environment
from shardwright.app.member_identity import ask_servers, commonest, identified, needs_identity, new_identity
from shardwright.app.session import Session
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.control.member_logins import MemberLogins, read_member_logins
from shardwright.ports import Shell
from shardwright.spec.model import HostSpec


def identified_on_hosts(session: Session, hosts: Sequence[HostSpec], shell: Shell) -> Environment:
    """The session's environment, with the identity that its members have, or that this run gives them."""
    spec = session.environment.spec
    if not needs_identity(spec, session.request.command):
        return session.environment
    answers = run_parallel(lambda host: read_member_logins(spec, host, _ports(session.environment, host), shell), hosts)
    reached = [host for host, answer in zip(hosts, answers, strict=True) if answer is not None]
    logins = [answer for answer in answers if answer is not None]
    in_files = commonest(identity for host in logins for identity in host.identities)
    is_whole, installs = len(reached) == len(spec.hosts), session.verb.installs
    if is_whole and in_files:
        return identified(session, in_files)
    if is_whole and installs and all(map(_can_get_users, logins)):
        return identified(session, new_identity(spec))

    # Servers get it before their files. A run may have ended in between; under Ansible, those are two tasks.
    if identity := commonest(ask_servers(session, reached)) or in_files:
        return identified(session, identity)
    others = ask_servers(session, [host for host in spec.hosts if host not in hosts])
    is_new = not others and not any(host.installed or host.listening for host in logins)
    return identified(session, new_identity(spec) if is_new and installs else commonest(others))


def _can_get_users(host: MemberLogins) -> bool:
    """A repair must not depend on a change of logins. And another program's server starts from its own files."""
    return host.listening == host.installed and not host.has_way_back


def _ports(environment: Environment, host: HostSpec) -> set[int]:
    seats = environment.mode.client_seats
    return {*host.ports, *(environment.addresses.endpoint(seat).port for seat in seats if seat.host == host.name)}
