"""Changes the passwords of Sentinels, in the same order as `password_rotation` does for servers.

First, all Sentinels accept the new password, then all use it, and at the end they refuse the old one. Each run asks the
Sentinels which passwords they accept, so it continues where a killed run stopped.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from shardwright.engines.acl_roles import Role
from shardwright.errors import ApplyError
from shardwright.interrupts import postponed
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.password_rotation import SWAP_LIMIT, UNLINKED, Rotation, Survey, refused
from shardwright.members.security.control.revoke_access import Revocations
from shardwright.members.security.control.save_users import save_users
from shardwright.members.security.password_phases import can_use_later, renew_phase, swap_phase
from shardwright.model.auth_state import DEFAULT, OPERATOR, STAND_IN, AuthState, Credential
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Until, steps_of
from shardwright.model.seat import Seat
from shardwright.model.security_steps import (
    AdmitPassword,
    LimitUsers,
    RenewLogin,
    RetirePassword,
    SetUsers,
    SwapPassword,
    UsePassword,
)
from shardwright.model.sentinel_steps import TellPassword
from shardwright.model.wire import Reply, ReplyError, Silence, refusal_of
from shardwright.modes.sentinel.commands import PASSWORDS_ASKED, SAVE_SENTINEL, password_commands, renew_server_login
from shardwright.modes.sentinel.control.open_sentinels import still_closed
from shardwright.modes.sentinel.sentinel_users import sent_login, sentinel_login, sentinel_security, sentinel_standing
from shardwright.modes.sentinel.topology import Topology
from shardwright.ports import TIMEOUT
from shardwright.server.leaked_passwords import login_owner, without_leak
from shardwright.server.logins import is_previous_login, listed_users, role_resets, valid
from shardwright.server.replies import parse_settings
from shardwright.server.restore_access import ends_restore
from shardwright.spec.model import Security
from shardwright.waiting import Wait

LIMIT = 10.0
_MEMBERS = "Sentinels"
_CLOSING = (
    "the Sentinels need no password now; clients that send it only to servers would no longer find the primary. "
    "To keep them, write  sentinel: {open: true}"
)
_OPENING = (
    "the Sentinels need a password now; once they are open, clients that send them one without a user name get an error"
)


def survey(topology: Topology, rotation: Rotation) -> Survey:
    """Find out which passwords each Sentinel accepts. `AuthState.replicates` says whether it uses the right login.

    Raises:
        ObservationError: ``password-refused``: a Sentinel accepts no password of `cluster.yml`.
    """
    found = read_sentinels(topology.all_sentinels, rotation)
    if found.refusing and sent_login(rotation.security) is not None:
        raise refused(found.refusing, rotation.security)
    return found


def read_sentinels(seats: Iterable[Seat], rotation: Rotation) -> Survey:
    """Like `survey`, but raises nothing."""
    return rotation.survey(seats, anew=True, questions=PASSWORDS_ASKED, read=_standing)


def revocations(rotation: Rotation, servers: Survey, sentinels: Survey) -> Revocations:
    """What these servers and Sentinels have beyond `cluster.yml`."""
    return Revocations(rotation, servers, sentinels, sentinel_security, (SAVE_SENTINEL,))


def _standing(replies: Sequence[Reply], security: Security, *, after_leak: bool = False) -> AuthState:
    member = security.member_user(Role.SENTINEL)
    users, used = listed_users(replies), parse_settings(replies[1])
    name, password = used.get("sentinel-user", ""), used.get("sentinel-pass", "")
    if after_leak:
        users, password = without_leak(users, name, password, security)
    standing, login = sentinel_standing(users, security), sent_login(security)
    if login is None:
        # It needs no login, but must give up one whose user is to be turned off.
        uses_right_login = name not in standing.to_limit
    else:
        uses_right_login = (name, password) == (login.user, login.password.reveal())
    return replace(
        standing,
        replicates=uses_right_login,
        uses_previous=is_previous_login(member, name, password),
        leaked_login=login_owner(name, password, users, security),
    )


def _after_leak(found: Survey, security: Security) -> Mapping[Seat, AuthState]:
    """What the Sentinels will have after `replace_leaked`."""
    if not found.has_leak:
        return found.standings
    return {seat: _standing(replies, security, after_leak=True) for seat, replies in found.replies.items()}


def admitting_phases(
    found: Mapping[Seat, AuthState], rotation: Rotation, *, before_files: bool = False
) -> Iterator[Phase]:
    """Make all Sentinels accept every valid password, and then use the new one. Open ones stay open.

    For `before_files`, see `Rotation.admit`.
    """
    yield from filter(None, (swap_phase(found, _MEMBERS), renew_phase(found, _MEMBERS)))
    if setting := tuple(SetUsers(seat, tuple(sorted(one.to_set))) for seat, one in found.items() if one.to_set):
        yield Phase("set the users of Sentinels", setting, Until.LOGGED_IN, LIMIT)
    wanted, after_restore = valid(rotation.security), ends_restore(rotation.security)
    lacking = tuple(
        AdmitPassword(seat, after_restore) for seat, one in found.items() if not one.open and wanted - one.takes
    )
    if lacking:
        yield Phase("let Sentinels accept the new password", lacking, Until.LOGGED_IN, LIMIT)
    if before_files and can_use_later(found):
        return
    if telling := tuple(TellPassword(seat, after_restore) for seat, one in found.items() if not one.replicates):
        yield Phase("update the login that Sentinels send", telling, Until.LOGGED_IN, LIMIT)


def retiring_phases(found: Mapping[Seat, AuthState], rotation: Rotation) -> Iterator[Phase]:
    """Make all Sentinels refuse retired passwords, and clients without a password."""
    old = {Credential.RETIRED, Credential.NOTHING} if valid(rotation.security) else set()
    # A step that sets `default` gives it a password, too.
    left = {seat: one for seat, one in found.items() if not (one.open and DEFAULT in one.to_set)}
    steps = tuple(
        RetirePassword(seat, closing=one.open, ends_restore=ends_restore(rotation.security))
        for seat, one in left.items()
        if old & one.takes
    )
    if steps:
        yield Phase("let Sentinels refuse the old password", steps, Until.LOGGED_IN, LIMIT)
    if limits := tuple(LimitUsers(seat, tuple(sorted(one.to_limit))) for seat, one in found.items() if one.to_limit):
        yield Phase("limit the users of Sentinels", limits, Until.LOGGED_IN, LIMIT)


@dataclass(frozen=True, slots=True)
class Forecast:
    """What a deploy would do to the users and passwords of servers and Sentinels.

    Attributes:
        context: for reading; logs in to each of them with a password that it accepts now.
        before: the phases at the start of the deploy.
        after: the phases at its end.
        hazards: what these would do to clients.
        has_open_servers: whether servers await their first password.
        last: what follows `after`.
    """

    context: RunContext
    before: tuple[Phase, ...] = ()
    after: tuple[Phase, ...] = ()
    hazards: tuple[Hazard, ...] = ()
    has_open_servers: bool = False
    last: Revocations | None = None


def forecast(topology: Topology, context: RunContext) -> Forecast:
    """Compare the users and passwords of all running servers and Sentinels with `cluster.yml`. Changes nothing.

    Raises:
        ObservationError: ``password-refused``.
    """
    rotation = context.rotation
    if rotation is None:
        return Forecast(context)
    servers = rotation.survey(topology.all_servers)
    rotation.refuse_strangers(servers)
    rotation.refuse_unknown_rules(servers)
    if servers.open:
        context = context.with_open_servers()
    rotation.require_login(servers)
    sentinels = survey(topology, rotation)
    of_servers, after = rotation.forecast(servers)
    leak = [phase for phase in of_servers if isinstance(phase.steps[0], SwapPassword | RenewLogin)]
    first = [
        *filter(None, (swap_phase(sentinels.standings, _MEMBERS), *leak, renew_phase(sentinels.standings, _MEMBERS)))
    ]
    later = _after_leak(sentinels, rotation.security)
    # What can wait for the files comes last.
    waiting = [phase for phase in of_servers if _is_use(phase) and can_use_later(rotation.after_leak(servers))]
    first += [phase for phase in of_servers if phase not in (*leak, *waiting)]
    first += admitting_phases(later, rotation, before_files=True)
    waiting += [phase for phase in admitting_phases(later, rotation) if phase not in first]
    transport = rotation.transport_with_working_logins(
        replace(servers, entered={**servers.entered, **sentinels.entered})
    )
    hazards = []
    if sentinels.open and not servers.open:
        hazards.append(Hazard(HazardKind.DISCONNECTS_CLIENTS, topology.name, _CLOSING))
    if any(default.active for default in still_closed(sentinels.standings, rotation).values()):
        hazards.append(Hazard(HazardKind.DISCONNECTS_CLIENTS, topology.name, _OPENING))
    return Forecast(
        replace(context, transport=transport),
        (*first, *waiting),
        (*retiring_phases(later, rotation), *after),
        tuple(hazards),
        servers.open,
        revocations(rotation, servers, sentinels),
    )


def _is_use(phase: Phase) -> bool:
    return any(isinstance(step, UsePassword) for step in phase.steps)


def replace_leaked(topology: Topology, context: RunContext, rotation: Rotation, servers: Sequence[Seat]) -> None:
    """Do `Rotation.replace_leaked` on these servers, and on the Sentinels. For errors, see `Rotation.admit`.

    The Sentinels lose the password first, and learn the new one last. In between, they can't log in to each other, so they
    can't agree to fail over from a primary that refuses them.
    """
    if not any(user.retired for user in (rotation.security.default, *rotation.security.others)):
        return
    on_servers, found = rotation.admissible(servers), survey(topology, rotation)
    rotation.refuse_left_out(found)
    if not on_servers.has_leak and not found.has_leak:
        return
    unsaved = None
    with postponed(SWAP_LIMIT):
        if phase := swap_phase(found.standings, _MEMBERS):
            context.announce(phase.steps)
            try:
                _carry_out(phase, found, topology, context, rotation)
            except ApplyError as error:
                if error.code != "step-refused":
                    raise
                unsaved = error  # to stop here would leave the Sentinels locked out
            found = survey(topology, rotation)
        with context.recording_rotation():
            rotation.replace_leaked(on_servers, context.progress)
        if phase := renew_phase(found.standings, _MEMBERS):
            _carry_out(phase, found, topology, context, rotation)
    if unsaved is not None:
        raise unsaved


def admit(topology: Topology, context: RunContext, rotation: Rotation, *, before_files: bool) -> None:
    """Make all Sentinels accept and use the new password. They still accept the old one. See `admitting_phases`.

    Raises:
        ObservationError: ``password-refused``.
        ApplyError: ``password-not-admitted``, ``step-refused``.
    """
    found = survey(topology, rotation)
    while phase := next(admitting_phases(found.standings, rotation, before_files=before_files), None):
        if any(isinstance(step, TellPassword) for step in phase.steps):
            rotation.before_use()
            _save_added_user(topology, context)
        _carry_out(phase, found, topology, context, rotation)
        found = survey(topology, rotation)


def _save_added_user(topology: Topology, context: RunContext) -> None:
    """If Sentinels are to log in as a user that we have added, have the servers save it in their own files.

    Otherwise a server that restarts before its takeover would count as down. Each failover rewrites these files, too.
    """
    login = sentinel_login(context.security)
    if login is None or login.user not in (OPERATOR, STAND_IN):
        return
    context.require_lock()
    writes_files = context.rotation is not None and context.rotation.writes_files
    save_users(topology.all_servers, login.user, context.transport, context.progress, writes_files=writes_files)


def retire(topology: Topology, context: RunContext, rotation: Rotation) -> None:
    """Make all Sentinels refuse the retired password. Raises the same errors as `admit`."""
    if rotation.retires:
        for phase in retiring_phases((found := survey(topology, rotation)).standings, rotation):
            _carry_out(phase, found, topology, context, rotation)


def _carry_out(phase: Phase, found: Survey, topology: Topology, context: RunContext, rotation: Rotation) -> None:
    """Send each step with a login that its Sentinel accepts, and check that it took effect."""
    with context.frame.running(phase):
        if renewals := [step for step in phase.steps if isinstance(step, RenewLogin)]:
            _renew_server_logins(renewals, found, topology, context, rotation)
        refusal, unsaved = _send(phase, found, topology, rotation)
        after = survey(topology, rotation).standings
        left = [*steps_of([*admitting_phases(after, rotation), *retiring_phases(after, rotation)])]
        # A swap that has worked for only some users leaves a step with other users.
        leaking = {seat for seat, one in after.items() if one.leaked}
        left += [step for step in phase.steps if isinstance(step, SwapPassword) and step.node in leaking]
        if unmet := [step for step in phase.steps if step in left or step.node not in after]:
            names = ", ".join(str(step.node) for step in unmet)
            cause = f": {refusal}" if refusal else ""
            hint = UNLINKED if found.has_leak else "look at their logs; then run the same command again: it continues"
            raise ApplyError("password-not-admitted", f"'{phase.name}' had no effect on {names}{cause}", hint=hint)
        # An adopted Sentinel has no other file than the one that it writes itself.
        if unsaved and not rotation.writes_files:
            text = f"'{phase.name}' was not saved, so a restart would undo it: {'; '.join(unsaved)}"
            hint = "fix the cause, and send each of them SENTINEL FLUSHCONFIG; then run the same command again"
            raise ApplyError("step-refused", text, hint=hint)


def _renew_server_logins(
    steps: Sequence[RenewLogin], found: Survey, topology: Topology, context: RunContext, rotation: Rotation
) -> None:
    """Let the Sentinels reach the servers again, before they can reach each other.

    One that was locked out for `down_after` takes the primary for down. Together, they would replace it while it takes
    writes. So would one that is being elected, as soon as it reaches a replica.
    """
    name, transport = topology.primary_name, rotation.transport_with_working_logins(found)
    renewals = {step.node: (renew_server_login(step, name, rotation.security),) for step in steps}

    def flagging(flag: str) -> str:
        answers = transport.ask(dict.fromkeys(renewals, (("SENTINEL", "MASTER", name),)), timeout=TIMEOUT)
        views = {seat: parse_settings(one[0]) for seat, one in answers.items() if not isinstance(one, Silence)}
        return ", ".join(str(seat) for seat, view in views.items() if flag in view.get("flags", "").split(","))

    def await_end(flag: str, goal: str) -> None:
        # The failover of a primary that is down must not wait. After the limit, the Sentinels decide.
        if flagging(flag) and not all(one.replica for one in rotation.survey(topology.all_servers).standings.values()):
            wait = Wait(context.clock, LIMIT, progress=context.progress, phase="passwords")
            wait.still_missing(lambda: flagging(flag), lambda names: f"{names} to {goal}")

    await_end("failover_in_progress", "end an election")
    transport.ask(renewals, timeout=TIMEOUT)  # the step repeats this command, and reports its failure
    await_end("s_down", "reach the primary")


def _send(phase: Phase, found: Survey, topology: Topology, rotation: Rotation) -> tuple[str, list[str]]:
    """Returns the error message of the last Sentinel that refused its step, and those of all that could not save it."""
    if isinstance(phase.steps[0], SwapPassword):
        refusal = rotation.send_swaps(found, save=(SAVE_SENTINEL,))
        return refusal, [refusal] if refusal else []
    refusal = ""
    unsaved = []
    commands_of = partial(password_commands, name=topology.primary_name, security=rotation.security)
    for step in phase.steps:
        login = rotation.prepare_login(step, found, commands_of)
        commands = commands_of(step)
        if isinstance(step, SetUsers | LimitUsers):
            commands = (*commands, *role_resets(step.users, found.standings[step.node]))
        answer = rotation.ask_as(login, {step.node: (*commands, SAVE_SENTINEL)})[step.node]
        if isinstance(answer, Silence):
            refusal = answer.detail
        elif errors := [reply.message for reply in answer if isinstance(reply, ReplyError)]:
            refusal = errors[0]
            if failure := refusal_of(answer[-1:]):
                unsaved.append(f"{step.node}: {failure}")
    return refusal, unsaved
