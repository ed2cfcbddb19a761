"""Finds running servers that shardwright has not started, such as adopted ones. They have no guard."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.app.session import Session
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.wire import Silence
from shardwright.model.wording import listed
from shardwright.ports import Transport
from shardwright.server.replies import parse_settings

TIMEOUT = 2.0


def unmanaged_findings(session: Session, transport: Transport) -> Iterator[Finding]:
    """A warning if servers on hosts do not have the pidfile of our configuration. Silent ones have other findings."""
    spec = session.environment.spec
    if spec.kubernetes is not None:
        return
    question = (("CONFIG", "GET", "pidfile"),)
    answers = transport.ask(dict.fromkeys(session.mode.servers.nodes, question), timeout=TIMEOUT)
    settings = {seat: parse_settings(answer[0]) for seat, answer in answers.items() if not isinstance(answer, Silence)}
    unmanaged = [
        seat
        for seat, found in settings.items()
        if "pidfile" in found and not found["pidfile"].endswith(f"/{transport.endpoint(seat).port}/server.pid")
    ]
    if unmanaged:
        harm = (
            "a primary that crashes and restarts at once can erase newer writes on its replicas, even confirmed ones"
            if spec.replicas
            else "nothing checks the data directory before a start, and a restart brings the old configuration back"
        )
        text = f"shardwright does not manage {listed(unmanaged)}, so there is no guard: {harm}"
        hint = f"to take the servers over, one at a time: shardwright deploy {ENVIRONMENT} --allow take-over"
        yield Finding("server-unguarded", Severity.WARNING, spec.name, text, hint)
