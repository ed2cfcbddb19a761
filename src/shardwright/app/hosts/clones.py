"""Finds out whether a host is the clone of a member that runs, so that a deploy can make it a new member.

It asks the original only through its ports: under Ansible, a task sees one host.
"""

from __future__ import annotations

from contextlib import closing

from shardwright.app.session import Session
from shardwright.model.run import Command
from shardwright.model.wire import Silence
from shardwright.platforms.hosts.control.host_access import Clone, HostAccess, HostInspection
from shardwright.platforms.hosts.state.clones import as_reset, copied_instances, original_of, reset_changes

SECONDS = 5.0


def look_as_reset(session: Session, access: HostAccess, host: HostInspection) -> None:
    """If the host is such a clone, note that in `host`, and give it the state that it has after its reset."""
    blueprint, state = host.blueprint_and_state
    deploys = session.request.command in (Command.DEPLOY, Command.PLAN)
    if not deploys or (spec := original_of(access.spec, blueprint, state)) is None:
        return
    original = access.blueprints.fitting(spec, state)
    ports = {one.endpoint.port for one in copied_instances(blueprint, state)}
    seats = [one.spoken_to for one in original.instances if one.endpoint.port in ports]
    with closing(session.transport()) as transport:
        answers = transport.ask(dict.fromkeys(seats, (("PING",),)), timeout=SECONDS)
    # While the original is down, the copy may be all that is left of its data.
    if len(seats) == len(ports) and not any(isinstance(answer, Silence) for answer in answers.values()):
        host.clone = Clone(original.host, reset_changes(blueprint, original, state))
        host.keep(blueprint, as_reset(original, state))
