"""Lets a deploy catch up a host that was down while passwords, users or the CA changed, and reset a clone.

The usual stages do that as long as `cluster.yml` names what the host has. This module is for what has left the file.
Members that let us in lose those passwords live. The others are stopped, and then start with their new files like any
stopped server: to log in there, we would have to fetch a retired secret from the host.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.app.session import Session
from shardwright.errors import ApplyError
from shardwright.members.security.behind import missed_retirements, with_older_logins
from shardwright.members.security.password_phases import LIMIT
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.login import Login
from shardwright.model.placement import PlaceForecast
from shardwright.model.plan import Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.security_steps import LimitUsers
from shardwright.model.wire import Command, refusal_of
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.changes.removal import stop_change
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.login_digests import wanted_digest
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.server.logins import listed_users


@dataclass(frozen=True, slots=True)
class Retirement:
    """What removes the passwords that a member should have lost while it was down."""

    step: LimitUsers
    login: Login | None
    commands: tuple[Command, ...]


def reset_clones(hosts: RunHosts) -> None:
    """Make each `HostInspection.clone` a new host. The inspection has asked for the consent."""
    hosts.change("Reset clones", lambda host: host.clone.reset if host.clone else ())


def stop_locked_out(hosts: RunHosts) -> None:
    """Stop `HostInspection.locked_out`, host after host: a primary among them hands over first."""
    for host in hosts.included:
        if host.locked_out:
            RunHosts(hosts.session, hosts.access, [host]).change("Stop members that are behind", _stop)
            host.locked_out = ()
            hosts.access.judge(host)


def _stop(host: HostInspection) -> Sequence[Change]:
    return (stop_change(host.blueprint_and_state[0], host.locked_out),)


def catch_up_lines(host: HostInspection) -> list[str]:
    """What `reset_clones` and `stop_locked_out` lead to on this host, in words."""
    if host.clone is not None:
        return [change.text for change in host.clone.reset]
    names = ", ".join(instance.name for instance in host.locked_out)
    return [f"restart {names} with the current passwords and certificates"] if names else []


def announced(hosts: RunHosts, places: Sequence[PlaceForecast]) -> list[PlaceForecast]:
    """The forecast of each host, with what catches it up. The rest of the preview finds what the run would find then."""
    steps = [retirement.step for retirement in due_retirements(hosts)]
    hosts.session.stopping = frozenset(one.spoken_to for host in hosts.included for one in host.locked_out)
    forecasts = []
    for host, place in zip(hosts.included, places, strict=True):
        lines = [*catch_up_lines(host), *(str(step) for step in steps if step.node.host == host.spec.name)]
        running = () if host.locked_out else place.running
        stages = place.stages | {DeployStage.CONFIGURE} if lines else place.stages
        caught_up = tuple(step.node for step in steps if step.node.host == host.spec.name)
        changes = (*lines, *place.changes)
        forecasts.append(replace(place, changes=changes, running=running, stages=stages, caught_up=caught_up))
    return forecasts


def due_retirements(hosts: RunHosts) -> list[Retirement]:
    """What `retire_missed` would do. It asks no server while the files of all hosts have the same logins."""
    retirements: list[Retirement] = []
    for of_servers in (True, False):  # Sentinels have the same users, with other rights
        digests, running, wanted = {}, [], ""
        for blueprint, state in (host.seen for host in hosts.included if host.seen is not None):
            logins = dict(state.logins)
            for instance in blueprint.instances:
                if (instance in blueprint.servers) == of_servers and instance.name in logins:
                    digests[blueprint.host], wanted = logins[instance.name], wanted_digest(instance, blueprint)
                    if is_running(instance, state, blueprint.manager):
                        running.append(instance.spoken_to)
        if behind := with_older_logins(digests, wanted):
            retirements += _compare_users(hosts.session, running, behind)
    return retirements


def _compare_users(session: Session, running: Sequence[Seat], behind: Collection[str]) -> list[Retirement]:
    with session.rotation() as rotation:
        survey = rotation.survey_users(running)
    users = {seat: listed_users(replies) for seat, replies in sorted(survey.replies.items())}
    others = [own for seat, own in users.items() if seat.host not in behind]
    retirements = []
    for seat, own in users.items():
        if seat.host in behind and (commands := missed_retirements(own, others, rotation.security)):
            retirements.append(Retirement(LimitUsers(seat, (*commands,)), survey.entered[seat], (*commands.values(),)))
    return retirements


def retire_missed(hosts: RunHosts) -> None:
    """Remove the passwords that only hosts with older files accept. Once those are replaced, nothing shows that.

    Raises:
        ApplyError: ``step-refused``.
    """
    retirements = due_retirements(hosts)
    if not retirements:
        return
    phase = Phase("refuse retired passwords", tuple(one.step for one in retirements), Until.LOGGED_IN, LIMIT)
    with hosts.session.context() as context, context.frame.running(phase):
        assert context.rotation is not None
        for retirement in retirements:
            seat = retirement.step.node
            for command in retirement.commands:
                if refusal := refusal_of(context.rotation.ask_as(retirement.login, {seat: (command,)})[seat]):
                    hint = "fix what the server reports, then run the same command again"
                    raise ApplyError("step-refused", f"could not {retirement.step}: {refusal}", hint=hint)
