"""Finds the `Security.identity` of a deployment on hosts, before a run plans anything.

A member that lacks the users of the others is locked out. So a deployment that has none gets them only from a deploy
that reaches every member, and keeps its logins until then.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from contextlib import closing
from dataclasses import replace

from shardwright.app.environment import Environment
from shardwright.app.hosts.new_identity import needs_identity, new_identity
from shardwright.app.session import Session
from shardwright.model.auth_state import identity_in
from shardwright.model.login import Login
from shardwright.model.run import Command
from shardwright.model.wire import Silence
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.control.member_logins import MemberLogins, read_member_logins
from shardwright.ports import Shell
from shardwright.server.replies import parse_settings
from shardwright.server.restore_access import closed
from shardwright.spec.model import ClusterSpec, HostSpec

LIMITS = (1.0, 10.0)
"""Seconds for the servers' answers. One answer is enough, so a server that is down costs only the first."""
_WITHOUT_MEMBER_LOGINS = (Command.REMOVE, Command.PRUNE, Command.BACKUP)
_NOBODY = ("refused", "unreachable", "timed-out")


def identified_by_servers(session: Session) -> Environment:
    """The session's environment, with the identity that most of its servers use."""
    if session.request.command in _WITHOUT_MEMBER_LOGINS:
        return session.environment
    return _identified(session, _commonest(_ask_servers(session, session.environment.spec.hosts)))


def identified_on_hosts(session: Session, hosts: Sequence[HostSpec], shell: Shell) -> Environment:
    """The session's environment, with the identity that its members have, or that this run gives them."""
    spec = session.environment.spec
    if not needs_identity(spec) or session.request.command in _WITHOUT_MEMBER_LOGINS:
        return session.environment
    answers = run_parallel(lambda host: read_member_logins(spec, host, _ports(session.environment, host), shell), hosts)
    reached = [host for host, answer in zip(hosts, answers, strict=True) if answer is not None]
    logins = [answer for answer in answers if answer is not None]
    in_files = _commonest(identity for host in logins for identity in host.identities)
    is_whole, installs = len(reached) == len(spec.hosts), session.verb.installs
    if is_whole and in_files:
        return _identified(session, in_files)
    if is_whole and installs and all(map(_can_get_users, logins)):
        return _identified(session, new_identity(spec))

    # Servers get it before their files. A run may have ended in between; under Ansible, those are two tasks.
    if identity := _commonest(_ask_servers(session, reached)) or in_files:
        return _identified(session, identity)
    others = _ask_servers(session, [host for host in spec.hosts if host not in hosts])
    is_new = not others and not any(host.installed or host.listening for host in logins)
    return _identified(session, new_identity(spec) if is_new and installs else _commonest(others))


def _can_get_users(host: MemberLogins) -> bool:
    """A repair must not depend on a change of logins. And another program's server starts from its own files."""
    return host.listening == host.installed and not host.has_way_back


def _ports(environment: Environment, host: HostSpec) -> set[int]:
    seats = environment.mode.client_seats
    return {*host.ports, *(environment.addresses.endpoint(seat).port for seat in seats if seat.host == host.name)}


def _ask_servers(session: Session, hosts: Collection[HostSpec]) -> list[str]:
    """The identities of the servers that run on these hosts; empty for one that has none, or does not tell."""
    servers, names = session.environment.servers, {host.name for host in hosts}
    seats = [seat for seat in (*servers.nodes, *servers.spares) if seat.host in names]
    identities: list[str] = []
    for limit in LIMITS:
        asked, seats = seats, []
        for login in _logins(session.environment.spec):
            if not asked:
                break
            with closing(session.open_transport(login)) as transport:
                answers = transport.ask(dict.fromkeys(asked, (("CONFIG", "GET", "masteruser"),)), timeout=limit)
            asked, has_answer = [], False
            for seat, answer in answers.items():
                if isinstance(answer, Silence) and answer.reason in _NOBODY:
                    seats += [seat] if answer.reason == "timed-out" else []
                elif isinstance(answer, Silence) or not isinstance(answer[0], list):
                    identities.append("")
                    asked.append(seat)
                else:
                    identities.append(identity_in(parse_settings(answer[0]).get("masteruser", "")))
                    has_answer = True
            if has_answer:
                return identities
    return identities


def _logins(spec: ClusterSpec) -> tuple[Login | None, ...]:
    """Servers may not have the new password yet, or none at all, or that of an unfinished restore."""
    security = spec.security
    restoring = closed(security, spec.name).logins[:1] if security.requires_login and security.login else ()
    return (*security.logins, *restoring, None)


def _commonest(identities: Iterable[str]) -> str:
    counts = Counter(sorted(filter(None, identities)))
    return counts.most_common(1)[0][0] if counts else ""


def _identified(session: Session, identity: str) -> Environment:
    environment = session.environment
    return replace(environment, spec=environment.spec.identified(identity)) if identity else environment
