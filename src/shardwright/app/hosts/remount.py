"""The use case `storage remount`: repairs NFS mounts with stale file handles. Replicas take over first.

It starts no server. That is left to a deploy, which checks the data on the new mount, or restores a backup.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from shardwright.app.hosts.hosts_over_ssh import host_access, require_hosts
from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.model.consent import missing_consent
from shardwright.model.plan import Plan, worded
from shardwright.platforms.hosts.control.host_access import HostAccess, HostInspection
from shardwright.platforms.hosts.control.parallel import run_parallel
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.platforms.hosts.state.preflight import blind_spot
from shardwright.platforms.hosts.storage.stale_mounts import lost_directories, remount_changes, running_on_stale
from shardwright.report import ledger


def preview_remount(session: Session) -> tuple[str, ...]:
    """Return the steps and hazards of a remount, in words. Changes nothing.

    Raises:
        ShardwrightError: the servers are pods, or a host can't be inspected.
    """
    require_hosts(session.environment)
    hosts = [HostInspection(host) for host in session.environment.spec.hosts]
    with host_access(session.environment) as access:
        plan = _hand_over(session, access, hosts, dry=True)
    changes = [f"{host.spec.name}: {c.text}" for host in hosts for c in remount_changes(*host.blueprint_and_state)]
    lost = [hazard for host in hosts for hazard, _ in lost_directories(*host.blueprint_and_state)]
    return *worded(plan.phases), *changes, *(f"needs --allow {h.code}: {h.message}" for h in (*plan.hazards, *lost))


def remount(session: Session) -> tuple[str, ...]:
    """Hand over, kill the servers on stale mounts, and mount again. Writes the run's record, and returns its changes.

    Raises:
        ShardwrightError: a hazard is not allowed, or a step failed. The next run continues.
    """
    require_hosts(session.environment)
    ledger.check_writable(session.options.reports)
    hosts = [HostInspection(host) for host in session.environment.spec.hosts]
    assert isinstance(session.platform, HostsPlatform)
    session.platform = replace(session.platform, told=lambda: [host.summary for host in hosts])
    try:
        with session.locked(), host_access(session.environment) as access:
            _hand_over(session, access, hosts, dry=False)
            for host in hosts:
                if changes := tuple(remount_changes(*host.blueprint_and_state)):
                    access.carry_out(host, changes, session.require_lock, lock_wait=0)
            _give_up_lost_data(session, access, hosts)
    except ShardwrightError as error:
        session.fail(error)
        raise
    session.admitted = session.steps.words
    record = session.record(None)
    return *record.steps, *(f"{host}: {text}" for host, text in record.host_changes)


def _hand_over(session: Session, access: HostAccess, hosts: Sequence[HostInspection], *, dry: bool) -> Plan:
    run_parallel(access.look, hosts)
    _require_seen(hosts)
    leaving = [seat for host in hosts for seat in running_on_stale(*host.blueprint_and_state)]
    if not leaving:
        return Plan((), (), "")
    with session.progress() as progress, session.context(progress) as context:
        return session.mode.hand_over(context, leaving, dry=dry)


def _require_seen(hosts: Sequence[HostInspection]) -> None:
    for host in hosts:
        if error := blind_spot(host.spec, *host.blueprint_and_state):
            raise error


def _give_up_lost_data(session: Session, access: HostAccess, hosts: Sequence[HostInspection]) -> None:
    _require_seen(hosts)
    lost = [(host, dict(lost_directories(*host.blueprint_and_state))) for host in hosts]
    hazards = [hazard for _, found in lost for hazard in found]
    if refusal := missing_consent(hazards, session.options.allow, "continuing with an export that has lost its data"):
        raise refusal
    for host, found in lost:
        if found:
            access.carry_out(host, tuple(found.values()), session.require_lock, lock_wait=0)
