"""Recognises a restore or an import that has not finished, for `status` and `verify`. Changes nothing."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing
from dataclasses import replace

from shardwright.app.environment import Environment
from shardwright.app.session import Session
from shardwright.imports.mark import READ_MARK, mark_in
from shardwright.model.auth_state import DEFAULT
from shardwright.model.login import Login
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import Transport
from shardwright.server import restore_access
from shardwright.server.accounts import hash_of
from shardwright.server.commands import RESTORING
from shardwright.server.replies import parse_settings, printable, text_of
from shardwright.server.temporary_settings import RESTORING_SHARD

SECONDS = 2.0
_AGAIN = "run the same restore again: it continues"


def closed(environment: Environment) -> Environment:
    """Return the environment during a restore, while clients can't log in. For errors, see `restore_access.closed`."""
    spec = environment.spec
    return replace(environment, spec=replace(spec, security=restore_access.closed(spec.security, spec.name)))


def accepts(transport: Transport, seats: Iterable[Seat], login: Login | None, seconds: float) -> bool:
    """Return whether one of the servers lists this password. A login would not show it: open servers accept any."""
    assert login is not None
    answers = transport.ask(dict.fromkeys(seats, (("ACL", "LIST"),)), timeout=seconds).values()
    lists = (answer[0] for answer in answers if not isinstance(answer, Silence))
    lines = (text_of(line).split() for listed in lists if isinstance(listed, list) for line in listed)
    return any(words[1] == (login.user or DEFAULT) and f"#{hash_of(login.password)}" in words for words in lines)


def keeps_clients_out(session: Session) -> bool:
    """Return whether a server has the password of a restore."""
    if not session.environment.spec.security.requires_login:
        return False
    login = closed(session.environment).spec.security.login
    with closing(session.open_transport(login)) as transport:
        return accepts(transport, session.mode.servers.nodes, login, SECONDS)


def locked_out(cluster: str) -> Finding:
    """Return the finding for servers that `keeps_clients_out` has found."""
    text = "a restore has not finished, so the servers refuse the password in cluster.yml"
    return Finding("restore-unfinished", Severity.ERROR, cluster, text, _AGAIN)


def unfinished_findings(session: Session, transport: Transport) -> tuple[Finding, ...]:
    """Return an error if a server has the restore marker or only a part of a lost shard, and one for an import."""
    (name, value), cluster = RESTORING_SHARD.pair, session.environment.spec.name
    asked = dict.fromkeys(session.mode.servers.nodes, (("GET", RESTORING), ("CONFIG", "GET", name), READ_MARK))
    restores, imports = [], []
    for seat, answer in transport.ask(asked, timeout=SECONDS).items():
        if isinstance(answer, Silence):
            continue
        backup, settings, library = answer
        if isinstance(backup, bytes):
            restores.append(f"the restore of {printable(text_of(backup))} has not finished, so keys are missing")
        elif isinstance(settings, list) and parse_settings(settings).get(name) == value:
            restores.append(f"the restore of a lost shard to {seat} has not finished")
        if mark := mark_in(library):
            imports.append(mark.finding(cluster))
    return (
        *(Finding("restore-unfinished", Severity.ERROR, cluster, text, _AGAIN) for text in restores[:1]),
        *imports[:1],
    )
