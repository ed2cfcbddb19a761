"""Finds the `Security.identity` of a deployment on hosts, and the password of its sidecars, before a run plans anything.

A member that lacks the users of the others is locked out. So a deployment that has none gets them only from a deploy
that reaches every member, and keeps its logins until then.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from shardwright.app.environment import Environment
from shardwright.app.member_identity import ask_servers, commonest, identified, needs_identity, new_identity
from shardwright.app.session import Session
from shardwright.app.sidecar_password import needs_sidecar_password, password_on_servers, with_found_password
from shardwright.model.secret import Secret
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.control.member_logins import MemberLogins, read_member_logins, read_sidecar_password
from shardwright.ports import Shell
from shardwright.server.sidecar_user import commonest_password, is_accepted, unsealed
from shardwright.spec.model import ClusterSpec, HostSpec


def identified_on_hosts(session: Session, hosts: Sequence[HostSpec], shell: Shell) -> Environment:
    """The session's environment, with the identity and the sidecars' password that it has, or that this run gives it."""
    environment, command = session.environment, session.request.command
    spec = environment.spec
    has_identity, has_sidecar = needs_identity(spec, command), needs_sidecar_password(spec, command)
    if not has_identity and not has_sidecar:
        return environment
    answers = run_parallel(lambda host: read_member_logins(spec, host, _ports(environment, host), shell), hosts)
    if has_identity:
        environment = _identified(session, hosts, answers)
    if has_sidecar:
        password = _sealed_password(session, [*filter(None, answers)])
        password = password or _password_in_scripts(spec, hosts, answers, shell)
        environment = with_found_password(environment, password, session.verb)
        if password is None:
            unread = tuple(host.name for host, answer in zip(hosts, answers, strict=True) if answer is None)
            environment = replace(environment, unread_hosts=unread)
    return environment


def _sealed_password(session: Session, hosts: Sequence[MemberLogins]) -> Secret | None:
    spec = session.environment.spec
    in_files = unsealed((line for host in hosts for line in host.sidecar_lines), spec.security)
    if len(hosts) == len(spec.hosts):
        may_run = any(host.identities or host.listening for host in hosts)
        if len({*in_files}) == 1 or not may_run:
            return commonest_password(in_files)
    # The servers are all that runs on different hosts have in common. And they get a password before their files.
    return password_on_servers(session) or commonest_password(in_files)


def _password_in_scripts(
    spec: ClusterSpec, hosts: Sequence[HostSpec], answers: Sequence[MemberLogins | None], shell: Shell
) -> Secret | None:
    """After a reverted change of a password, the seal needs one that `cluster.yml` no longer has."""
    for host, logins in zip(hosts, answers, strict=True):
        if logins is None or not logins.sidecar_lines:
            continue
        password = read_sidecar_password(spec, host, shell)
        # The scripts may still log in as a user of cluster.yml.
        if password is not None and is_accepted(password, logins.sidecar_lines):
            return password
    return None


def _identified(session: Session, hosts: Sequence[HostSpec], answers: Sequence[MemberLogins | None]) -> Environment:
    spec = session.environment.spec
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
