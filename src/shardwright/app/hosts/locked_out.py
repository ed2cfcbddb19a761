"""Finds the members of a host that share no password or CA with `cluster.yml`, because the host has missed deploys.

It asks the other hosts only through their ports: under Ansible, a task sees one host.
"""

from __future__ import annotations

import time
from collections.abc import Collection
from dataclasses import replace

from shardwright.app.session import Session
from shardwright.members.replication.key_watch import KeyWatch
from shardwright.members.security.behind import can_do_without, locks_out
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.blueprint.model import Instance
from shardwright.platforms.hosts.changes.power import is_busy
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.login_digests import has_other_access
from shardwright.platforms.hosts.state.running_instances import is_running


def locked_out_instances(session: Session, host: HostInspection, *, has_other_ca: bool) -> tuple[Instance, ...]:
    """The servers and Sentinels that a deploy stops to catch the host up; empty if it need not, or must not.

    `has_other_ca`: whether the old and the new certificates of the host would refuse each other.
    """
    blueprint, state = host.blueprint_and_state
    request, spec = session.request, session.environment.spec
    deploys = request.command in (Command.DEPLOY, Command.PLAN) and request.from_backup is None
    if not deploys or not request.restart or len(spec.hosts) < 2 or not has_other_access(blueprint, state):
        return ()
    running = [one.spoken_to for one in blueprint.instances if is_running(one, state, blueprint.manager)]
    with session.rotation() as rotation:
        silences = rotation.survey_users(running).silences
    is_locked = has_other_ca or any(map(locks_out, silences.values()))
    if not is_locked or not _is_dispensable(session, running, has_other_ca=has_other_ca):
        return ()
    return tuple(one for one in blueprint.instances if is_busy(one, blueprint, state))


def _is_dispensable(session: Session, own: Collection[Seat], *, has_other_ca: bool) -> bool:
    environment = session.environment
    servers = (*environment.servers.nodes, *environment.servers.spares)
    sentinels = [seat for seat in environment.mode.client_seats if seat not in servers]
    with session.context() as context:
        assert context.rotation is not None
        survey = context.rotation.survey_users(seat for seat in (*servers, *sentinels) if seat not in own)
        # Unless the others have the new certificates, it is this deploy that changes the CA.
        renewal = context.certificates
        if has_other_ca and renewal is not None and not renewal.have_new_certificates(survey.entered):
            return False
        transport = context.rotation.transport_with_working_logins(survey)
        looking = replace(context, transport=transport, keys=KeyWatch())
        shards = environment.mode.survey(looking, lambda _: {}, time.time())
    if sentinels:
        has_majority = 2 * len(survey.entered.keys() & sentinels) > len(sentinels)
    else:
        has_majority = 2 * len({seat.host for seat in survey.entered}) > len({seat.host for seat in servers})
    behind = {*own, *(seat for seat, silence in survey.silences.items() if locks_out(silence))}
    return can_do_without(behind, shards, has_majority=has_majority, saves=environment.spec.persistence.uses_disk)
