"""Changes users and passwords of a running cluster without downtime.

It adds the new passwords, makes the servers use them, and removes the old ones at the end. Only `Rotation` logs in with
anything but `Security.login`. A leaked password is removed first: see `server.leaked_passwords`.

Nothing is remembered between runs. Each run asks the servers which passwords they accept, so it continues where a
killed run stopped. New logins prove each phase, because an open connection does not show which passwords a server
accepts.

To prove that replicas can reconnect, no replication link is broken: that could make primaries reject writes. Instead,
`Rotation` logs in with the password that the servers have in `masterauth`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from functools import partial

from shardwright.engines.acl_roles import Role
from shardwright.errors import ApplyError, LoginRefused, ObservationError, PlanError
from shardwright.interrupts import postponed
from shardwright.members.applied_phases import PhaseRecord
from shardwright.members.phase_frame import PhaseFrame
from shardwright.members.replication.control.blocked_servers import refuse_blocked
from shardwright.members.security.control.save_users import save_users
from shardwright.members.security.password_phases import (
    admit_phase,
    can_use_later,
    limit_phase,
    renew_phase,
    retire_phase,
    set_phases,
    swap_phase,
    use_phase,
)
from shardwright.model.auth_state import DEFAULT, REPLICA, STAND_IN, AuthState, identity_in
from shardwright.model.consent import missing_consent
from shardwright.model.endpoint import Endpoint
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.login import Login
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard, Phase, Step, steps_of
from shardwright.model.progress import Progress, no_progress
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
from shardwright.model.wire import Silence
from shardwright.ports import TIMEOUT, Answer, Command, Reply, ReplyError, RequireLock, Transport, UserRecord, no_lock
from shardwright.server.error_replies import lacks_right
from shardwright.server.known_rules import mistaken_rules
from shardwright.server.leaked_passwords import closed_commands, password_of, swap_commands
from shardwright.server.logins import (
    accepted,
    admit_commands,
    asked,
    known_rules,
    limit_commands,
    listed_users,
    passwords,
    renew_commands,
    retire_commands,
    role_resets,
    standing,
    use_commands,
    valid,
)
from shardwright.server.restore_access import ends_restore
from shardwright.server.sidecar_user import has_other_password
from shardwright.server.users import set_commands
from shardwright.spec.model import Security

OpenTransport = Callable[[Login | None], Transport]
"""Makes a transport that logs in with this login only, or without one."""
_ABSENT = "refused"
"""The connection was refused, so no server runs there. It reads its file when it starts."""
SWAP_LIMIT = 30.0
"""For how many seconds a signal waits while members can't log in to each other."""
UNLINKED = "replicas and Sentinels may be locked out now: fix what the server reports, and run the same command again"


@dataclass(frozen=True, slots=True)
class Survey:
    """The users and passwords of each server, the login that worked there, and why other servers did not answer."""

    standings: Mapping[Seat, AuthState]
    entered: Mapping[Seat, Login | None]
    silences: Mapping[Seat, Silence]
    replies: Mapping[Seat, Sequence[Reply]] = field(repr=False)
    """What `standings` were read from. They contain passwords."""

    @property
    def refusing(self) -> tuple[Seat, ...]:
        """Servers that reject every password in `cluster.yml`."""
        return tuple(sorted(e for e, s in self.silences.items() if s.reason == "unauthorised"))

    @property
    def unheard(self) -> tuple[Seat, ...]:
        """Servers that may be running but gave no usable answer."""
        return tuple(sorted(e for e, s in self.silences.items() if s.reason != _ABSENT))

    @property
    def open(self) -> bool:
        """Whether a running server has no password yet."""
        return any(standing.open for standing in self.standings.values())

    @property
    def has_leak(self) -> bool:
        """Whether anything is left to do about a leaked password."""
        return any(standing.leaked or standing.leaked_login for standing in self.standings.values())


@dataclass
class Rotation:
    """Changes the users and passwords of one cluster.

    Args:
        security: the users and passwords of `cluster.yml`.
        main: the transport of the run, which logs in with `security.login`.
        open_transport: makes a transport that logs in with another login, or without one.
        writes_files: whether the same run updates the servers' files. If not, a restart brings the old passwords back.
        retires: whether old passwords may be removed at the end.
        begun: whether the same run changed passwords before.
        require_lock: fails if the run has lost its lock.
        record: the phases that this object has carried out.
        before_use: is called before servers or Sentinels change their login. It makes their files accept the new one.
        allowed: the hazards that the user has allowed.
        announce: see `RunContext.announce`.
        revokes: whether the run takes off the members what has left `cluster.yml`. See `revoke_access`.
        user_record: see `Platform.user_record`.
        caught_up: the members that lose their old passwords at the start of the previewed deploy.
    """

    security: Security
    main: Transport
    open_transport: OpenTransport = field(repr=False)
    writes_files: bool = True
    retires: bool = True
    begun: bool = False
    require_lock: RequireLock = no_lock
    record: PhaseRecord = field(default_factory=PhaseRecord)
    before_use: Callable[[], object] = tuple
    allowed: Collection[str] = ()
    announce: Callable[[Sequence[Step]], object] = field(default=len, repr=False)
    revokes: bool = True
    user_record: UserRecord | None = None
    caught_up: Collection[Seat] = ()

    @property
    def stale_files(self) -> bool:
        """Whether this run changed running servers but not their files."""
        return (self.begun or self.record.changed) and not self.writes_files

    def survey(
        self,
        seats: Iterable[Seat],
        *,
        anew: bool = False,
        questions: Sequence[Command] = (),
        read: Callable[[Sequence[Reply], Security], AuthState] = standing,
    ) -> Survey:
        """Ask every server for its users, with the first login that works and has the rights for it.

        `anew` makes it use new connections only. Sentinels need other `questions`, whose replies `read` parses.
        """
        left = dict.fromkeys(seats)
        standings: dict[Seat, AuthState] = {}
        entered: dict[Seat, Login | None] = {}
        silences: dict[Seat, Silence] = {}
        replies: dict[Seat, Sequence[Reply]] = {}
        limited: set[Seat] = set()
        former = self.security.former_logins
        for login in (*self._logins(), *former):
            # Servers log refused logins. So a former one is tried only where ours work, but lack a right.
            if login in former:
                left = dict.fromkeys(seat for seat in left if seat in limited)
            known = login == self.security.login and not anew
            requests = dict.fromkeys(left, questions or asked(self.security))
            answers = self.main.ask(requests, timeout=TIMEOUT) if known else self.ask_as(login, requests)
            for seat, answer in answers.items():
                said = [] if isinstance(answer, Silence) else answer
                try:
                    standings[seat] = read(said, self.security)
                except ObservationError as error:
                    if login in former:
                        continue  # the earlier answer says more
                    if _may_not(answer):
                        limited.add(seat)
                    reason = "unauthorised" if _may_not(answer) else "unreadable"
                    unread = Silence(seat, reason, error.message)
                    silences[seat] = answer if isinstance(answer, Silence) else unread
                    continue
                if self._keeps_clients_out(standings[seat]):
                    del standings[seat]
                    silences[seat] = Silence(seat, "unauthorised", "the user default has a password")
                    continue
                entered[seat], replies[seat] = login, said
                silences.pop(seat, None)
            left = dict.fromkeys(e for e in left if e in silences and silences[e].reason == "unauthorised")
        return Survey(standings, entered, silences, replies)

    def _keeps_clients_out(self, server: AuthState) -> bool:
        """Whether `default` has a password that `cluster.yml` lacks. The public login of its stand-in would hide that."""
        security = self.security
        return security.needs_stand_in and security.password is None and security.default.enabled and server.unnamed > 0

    def survey_users(self, seats: Iterable[Seat]) -> Survey:
        """Like `survey`, but asks only for the users. So it works for servers and Sentinels alike."""

        def read(replies: Sequence[Reply], security: Security) -> AuthState:
            return accepted(listed_users(replies), security)

        return self.survey(seats, questions=(("ACL", "LIST"),), read=read)

    def _logins(self) -> tuple[Login | None, ...]:
        """All logins to try. If the default user may have no password yet, the last one is None: no login at all."""
        known = self.security.logins
        return known if self.security.password is not None else (*known, None)

    def forecast(self, found: Survey) -> tuple[tuple[Phase, ...], tuple[Phase, ...]]:
        """The phases at the start and at the end of a deploy, as far as they are known now."""
        if not self.security.has_logins:  # only disabled commands can differ
            limit = limit_phase(found.standings)
            return set_phases(found.standings), () if limit is None else (limit,)
        later = self.after_leak(found)
        leak = swap_phase(found.standings), renew_phase(found.standings)
        before = (*leak, *set_phases(later), self._admit(later), self._use(later))
        after = self._retire(later), limit_phase(later)
        return tuple(p for p in before if p is not None), tuple(p for p in after if p is not None)

    def after_leak(self, found: Survey) -> Mapping[Seat, AuthState]:
        """What the servers will have after `replace_leaked`."""
        if not found.has_leak:
            return found.standings
        return {seat: standing(replies, self.security, after_leak=True) for seat, replies in found.replies.items()}

    def _admit(self, standings: Mapping[Seat, AuthState]) -> Phase | None:
        return admit_phase(standings, valid(self.security), ends_restore=ends_restore(self.security))

    def _retire(self, standings: Mapping[Seat, AuthState]) -> Phase | None:
        return retire_phase(standings, valid(self.security), ends_restore=ends_restore(self.security))

    def _use(self, standings: Mapping[Seat, AuthState]) -> Phase | None:
        login = self.security.replication
        changing = {seat: one for seat, one in standings.items() if not self._keeps_login(one)}
        if login is not None:
            return use_phase(changing, login.user)
        # After the revert of an unfinished deploy, replicas still send the first password that it was to set.
        return use_phase({seat: one for seat, one in changing.items() if one.user in (DEFAULT, STAND_IN)}, "")

    def lasting_logins(self, found: Survey) -> set[str]:
        """The users that servers log in as now, and after this run, too."""
        changing = {step.node for step in steps_of([self._use(found.standings)])} if self.security.has_logins else ()
        return {server.user for seat, server in found.standings.items() if seat not in changing}

    def _keeps_login(self, server: AuthState) -> bool:
        """A peer that restarts before its takeover lacks the user that `adopt` has added. So only a deploy uses that."""
        return server.has_adopted_login and not self.writes_files

    def admit(self, seats: Iterable[Seat], progress: Progress = no_progress, *, before_files: bool = False) -> bool:
        """Add the users and passwords to all running servers, and make the servers replicate with them.

        Removes only leaked passwords. With `before_files`, the servers keep their login if `can_use_later`.

        Returns:
            Whether some servers are still open. They get their password in `retire`, or by a restart.

        Raises:
            ObservationError: ``password-refused``, ``password-untold`` or ``nodes-silent``, before anything is changed.
            ApplyError: ``password-not-admitted``: some servers did not apply the change.
        """
        found = self.admissible(seats)
        if not self.security.has_logins:  # `default` may still get disabled commands back
            self._set_users(found, progress)
            return False
        if not self.forecast(found)[0]:
            return found.open
        found = self.replace_leaked(found, progress)
        found = self._set_users(found, progress)
        found = self._carry_out(self._admit, found, progress)
        if self._use(found.standings) and not (before_files and can_use_later(found.standings)):
            self._save_added_user(found, progress)
            self.before_use()
            found = self._carry_out(self._use, found, progress)
        return found.open

    def admissible(self, seats: Iterable[Seat]) -> Survey:
        """Survey the servers, and raise the errors that `admit` raises before it changes anything."""
        everyone = tuple(seats)
        found = self.survey(everyone)
        self.refuse_unknown_rules(found)
        if not self.security.has_logins:
            return found
        self.require_login(found)
        self.refuse_strangers(found)
        self.refuse_left_out(found)
        if found.unheard and self.forecast(found)[0]:
            refuse_blocked(self.main, everyone)
            raise ObservationError(
                "password-untold",
                f"{_listed(found.unheard)} did not say which passwords they accept "
                f"({found.silences[found.unheard[0]].detail})",
                hint="start them, or stop them for good: with only the old password, a server can't replicate",
            )
        return found

    def replace_leaked(self, found: Survey, progress: Progress = no_progress) -> Survey:
        """End leaked passwords and their sessions on `admissible` servers, and let these log in to each other again."""
        if not found.has_leak:
            return found
        if phase := swap_phase(found.standings):
            self.announce(phase.steps)
        with postponed(SWAP_LIMIT):
            try:
                found = self._carry_out(swap_phase, found, progress)
            except ApplyError:
                # One server must not leave all shards without replicas. Those that are done may learn the new password.
                with suppress(ApplyError):
                    self._carry_out(_renew_swapped, self.survey(found.standings, anew=True), progress)
                raise
            return self._carry_out(renew_phase, found, progress)

    def _set_users(self, found: Survey, progress: Progress) -> Survey:
        phases = set_phases(found.standings)
        self.announce([*steps_of(phases)])
        for phase in phases:
            found = self._carry_out(partial(_again, phase), found, progress)
        return found

    def require_login(self, found: Survey) -> None:
        """Refuse to plan for servers that reject every login. If `cluster.yml` has none, the plan names them as silent.

        Raises:
            ObservationError: ``password-refused``.
        """
        if found.refusing and self.security.has_logins:
            raise refused(found.refusing, self.security)

    def refuse_strangers(self, found: Survey) -> None:
        """Refuse to give our users to a server of another deployment: nothing else keeps replicas from copying it.

        Raises:
            PlanError: ``hazard-not-allowed``.
        """
        own = self.security.member_user(Role.REPLICATION).name
        members = sorted(seat for seat, server in found.standings.items() if server.user == own)
        strangers = []
        for seat, server in sorted(found.standings.items()):
            if identity_in(server.user) and server.user != own and own in server.to_set:
                strangers.append(seat)
        if not members or not strangers:  # all get another name after a restore into another namespace
            return
        text = (
            f"another deployment answers at {_listed(strangers)} than at {_listed(members)}, and one of them would "
            "lose its data; check these addresses"
        )
        hazard = Hazard(HazardKind.OPENS_FOREIGN_DATA, strangers[0].name, text)
        if refusal := missing_consent([hazard], self.allowed, "the plan"):
            raise refusal

    def refuse_unknown_rules(self, found: Survey) -> None:
        """Refuse a rule whose name a server lacks, although it has the version and the modules for that rule.

        Raises:
            PlanError: ``engine-lacks-command``.
        """
        for seat, replies in sorted(found.replies.items()):
            if refusal := mistaken_rules(seat.name, known_rules(replies, self.security), self.security):
                raise refusal

    def refuse_left_out(self, found: Survey) -> None:
        """Refuse a change that would lock out the hosts that this run leaves out.

        Raises:
            PlanError: ``host-left-out``.
        """
        if self.retires:
            return
        if any(member.leaked for member in found.standings.values()):
            text = (
                "cluster.yml retires a password that the servers must lose before they learn the new one. The hosts "
                "that this run leaves out would be locked out"
            )
            hint = f"run it again on all hosts. If one is down, allow {HazardKind.SKIPS_DOWN_MEMBERS}"
            raise PlanError("host-left-out", text, hint=hint)
        members = [listed_users(replies) for replies in found.replies.values()]
        if has_other_password(members, self.security):
            text = (
                "the hosts of this run don't have the password of the exporters and proxies, and no password in "
                "cluster.yml opens the servers' encrypted copy. A new one would lock out those on the other hosts"
            )
            raise PlanError("host-left-out", text, hint="run it again on all hosts")

    def _save_added_user(self, found: Survey, progress: Progress) -> None:
        login = self.security.replication
        added = (REPLICA,) if self.writes_files else (REPLICA, STAND_IN)
        if login is None or login.user not in added:
            return
        self.require_lock()
        adopted = [seat for seat, server in found.standings.items() if server.user != login.user]
        save_users(adopted, login.user, self.main, progress, writes_files=self.writes_files)

    def retire(
        self, seats: Iterable[Seat], progress: Progress = no_progress, *, read: Collection[str] | None = None
    ) -> None:
        """Remove old passwords and rights from all servers. Call this only while all of them can log in to each other.

        First, it adds the rules that servers know since their restart.

        Args:
            seats: all servers.
            progress: is told about each phase.
            read: the steps of the saved plan, as text. If a step is missing there, nothing is removed.

        Raises:
            ApplyError: ``password-not-admitted``: some servers don't accept or don't use the new password, so nothing
                was removed; or some servers did not apply the change.
        """
        if not self.retires and not self.security.needs:
            return
        wanted = valid(self.security)
        found = self.survey(seats)
        if self.security.needs:  # a server that has restarted with a newer engine knows rules that its file lacked
            found = self._set_users(found, progress)
        if not self.retires:
            return
        phases = self.forecast(found)[1]
        if not phases or (read is not None and any(str(step) not in read for step in steps_of(phases))):
            return
        self.announce([*steps_of(phases)])
        if not self.security.has_logins:
            self._carry_out(limit_phase, found, progress)
            return
        unready = {
            e
            for e, s in found.standings.items()
            if (not s.open and wanted - s.takes) or not (s.replicates or self._keeps_login(s)) or s.to_set
        }
        unready |= set(found.unheard)
        if unready:
            raise _not_admitted(unready, "do not accept the new password, or do not replicate with it")
        for plan_phase in (self._retire, limit_phase, self._use):
            found = self._carry_out(plan_phase, found, progress)

    def transport_with_working_logins(self, found: Survey) -> Transport:
        """A transport that uses the login that worked in the survey for each server. Only for reading."""
        return _Doors(self, found)

    def refusal(self, seats: Sequence[Seat]) -> ObservationError:
        """The error ``password-refused`` for servers that reject `security.login`. Says if an older login works."""
        if self.survey(seats).refusing:
            return refused(seats, self.security)
        text = f"{_listed(seats)} refused the new password: they only accept an older one from cluster.yml"
        hint = f"shardwright deploy {ENVIRONMENT}  gives them the new one"
        return ObservationError("password-refused", text, hint=hint)

    def try_login(self, login: Login | None, seats: Iterable[Seat]) -> tuple[dict[Seat, bool], tuple[Seat, ...]]:
        """Try a new connection with `login` to each server.

        Returns whether each accepted it, and the servers that did not answer.
        """
        answers = self.ask_as(login, dict.fromkeys(seats, (("PING",),)))
        lets_in = {seat: _is_logged_in(answer) for seat, answer in answers.items()}
        unheard = {e for e, a in answers.items() if isinstance(a, Silence) and a.reason != "unauthorised"}
        return {e: takes for e, takes in lets_in.items() if e not in unheard}, tuple(sorted(unheard))

    def ask_as(self, login: Login | None, requests: Mapping[Seat, Sequence[Command]]) -> dict[Seat, Answer]:
        """Send commands over new connections with this login, then close them."""
        if not requests:
            return {}
        transport = self.open_transport(login)
        try:
            return transport.ask(requests, timeout=TIMEOUT)
        finally:
            transport.close()

    def _carry_out(
        self, make: Callable[[Mapping[Seat, AuthState]], Phase | None], found: Survey, progress: Progress
    ) -> Survey:
        """Carry out the phase that `make` gives, if any.

        Then survey the servers again with new logins, and return the result.
        """
        phase = make(found.standings)
        if phase is None:
            return found
        with PhaseFrame(self.require_lock, progress, self.record).running(phase):
            refusals = self._send(phase, found)
            after = self.survey([*found.standings, *found.silences], anew=True)
            left = make(after.standings)
            unmet = {step.node for step in left.steps} if left is not None else set()
            unmet |= {step.node for step in phase.steps if step.node not in after.standings}
            if unmet:
                error = _not_admitted(unmet, f"refused a step: '{phase.name}' {refusals}".rstrip())
                raise error.amended(hint=UNLINKED) if found.has_leak else error
        return after

    def _send(self, phase: Phase, found: Survey) -> str:
        """Send each step with the login that works for its server.

        Returns the first error message, without passwords.
        """
        said = ""
        if isinstance(phase.steps[0], SwapPassword):
            return self.send_swaps(found)
        commands = partial(self._commands, found=found)
        logins = {step.node: self.prepare_login(step, found, commands) for step in phase.steps}
        for login in dict.fromkeys(logins.values()):
            batches = {step.node: commands(step) for step in phase.steps if logins[step.node] == login}
            for answer in self.ask_as(login, batches).values():
                replies = [] if isinstance(answer, Silence) else answer
                errors = [r.message for r in replies if isinstance(r, ReplyError)]
                said = said or f"({answer.reason})" if isinstance(answer, Silence) else said or " ".join(errors[:1])
        return said

    def prepare_login(self, step: Step, found: Survey, commands: Callable[[Step], Sequence[Command]]) -> Login | None:
        """Return the login that can send all `commands` of this step to a server or Sentinel.

        A former operator would lose its rights in the middle of them. So it sets only the user of `Security.login`,
        and that user sends the step.
        """
        entered, own = found.entered[step.node], self.security.login
        if not isinstance(step, SetUsers) or entered is None or own is None:
            return entered
        demoted = {user.name for user in self.security.others if user.role is not Role.OPERATOR}
        if entered.user not in demoted.intersection(step.users):
            return entered
        self.ask_as(entered, {step.node: commands(replace(step, users=(own.user,)))})
        return own

    def send_swaps(self, found: Survey, save: Sequence[Command] = ()) -> str:
        """Send a `swap_phase` to servers or Sentinels, and then `save`. Returns the first error message.

        The login may end with the swap, so both rounds use one connection.
        """
        leaked = {seat: member.leaked for seat, member in found.standings.items() if member.leaked}
        answers: dict[Seat, Answer] = {}
        for login in dict.fromkeys(found.entered[seat] for seat in leaked):
            seats = [seat for seat in leaked if found.entered[seat] == login]
            swaps = {seat: swap_commands(listed_users(found.replies[seat]), self.security) for seat in seats}
            with closing(self.open_transport(login)) as transport:
                answers |= transport.ask(swaps, timeout=TIMEOUT)
                closed = [seat for seat in seats if not _first_error(answers[seat])]
                answers |= transport.ask(
                    {seat: (*closed_commands(leaked[seat]), *save) for seat in closed}, timeout=TIMEOUT
                )
        return next(filter(None, map(_first_error, answers.values())), "")

    def _commands(self, step: Step, found: Survey) -> tuple[Command, ...]:
        now = found.standings[step.node]
        security = known_rules(found.replies[step.node], self.security).fit_users(self.security)
        match step:
            case AdmitPassword():
                return admit_commands(security)
            case UsePassword(user=user):
                return use_commands(security, user)
            case RenewLogin(owner=owner):
                return renew_commands(password_of(owner, security))
            case RetirePassword():
                return retire_commands(security, now)
            case SetUsers(users=names):
                return *set_commands(security, names, is_open=now.open), *role_resets(names, now)
            case LimitUsers():
                return limit_commands(security, now)
            case _:
                raise ValueError(f"a {type(step).__name__} is no step of a rotation")


@dataclass
class _Doors:
    """A `ports.Transport` that uses a different login for each server."""

    rotation: Rotation
    found: Survey

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        """See `ports.Transport.ask`."""
        usual = self.rotation.security.login
        others = {e: login for e, login in self.found.entered.items() if login != usual}
        answers = self.rotation.main.ask({e: b for e, b in requests.items() if e not in others}, timeout=timeout)
        for login in dict.fromkeys(others.values()):
            batches = {e: batch for e, batch in requests.items() if e in others and others[e] == login}
            answers |= self.rotation.ask_as(login, batches)
        return {seat: answers[seat] for seat in requests if seat in answers}

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Addresses.endpoint`."""
        return self.rotation.main.endpoint(seat)

    def close(self) -> None:
        """See `ports.Transport.close`. Does nothing, because it keeps no connections open."""


def refused(seats: Sequence[Seat], security: Security, who: str = "") -> ObservationError:
    """The error ``password-refused``: running servers reject every login in `cluster.yml`."""
    fields = " or ".join([*(f"security.{name.value}" for name in passwords(security)), *_named(security)])
    if not fields:
        hint = (
            "give the servers' password as security.password. To remove the password: with the old cluster.yml, stop the "
            f"cluster, which keeps its saved data:  shardwright remove {ENVIRONMENT} --data allow=stops-servers  and deploy "
            "with the new one. If you have only removed an operator, put it back, and first deploy without the entry "
            "default under users, and with ACL enabled"
        )
        text = f"{who}{_listed(seats)} refused access without a password"
        return LoginRefused("password-refused", text, hint=hint)
    return LoginRefused(
        "password-refused",
        f"{who}{_listed(seats)} refused {fields}",
        hint="use the servers' current password. To change it, put it into a variable such as OLD_PASSWORD, and add  "
        "previous: {env: OLD_PASSWORD}  under security, beside the new one (security.previous). If it is lost:  "
        "shardwright explain incidents  If you have removed an operator, the other users may lack its rights: put it back "
        "with its password and  role: app  and deploy, before you remove it",
    )


def _named(security: Security) -> tuple[str, ...]:
    names = ", ".join(user.name for user in security.others if user.enabled)
    return (f"the users {names}",) if names else ()


def _may_not(answer: Answer) -> bool:
    """Whether the server rejected the command because the user lacks the right."""
    replies = [] if isinstance(answer, Silence) else answer
    return any(isinstance(reply, ReplyError) and lacks_right(reply.message) for reply in replies)


def _first_error(answer: Answer) -> str:
    if isinstance(answer, Silence):
        return answer.detail
    return next((reply.message for reply in answer if isinstance(reply, ReplyError)), "")


def _renew_swapped(standings: Mapping[Seat, AuthState]) -> Phase | None:
    return renew_phase({seat: server for seat, server in standings.items() if not server.leaked})


def _again(phase: Phase, standings: Mapping[Seat, AuthState]) -> Phase | None:
    """The steps of `phase` that still have to be done. `phase` sets users."""
    steps = tuple(step for step in phase.steps if step.node in standings and standings[step.node].to_set)
    return replace(phase, steps=steps) if steps else None


def _not_admitted(seats: Iterable[Seat], why: str) -> ApplyError:
    return ApplyError(
        "password-not-admitted",
        f"{_listed(sorted(seats))} {why}",
        hint="all servers can still log in to each other; fix what the server reports, then run the same command again",
    )


def _is_logged_in(answer: Answer) -> bool:
    """A user who may not send PING has logged in, too. The role `exporter` is such a user on Sentinels."""
    if isinstance(answer, Silence):
        return False
    return not isinstance(answer[0], ReplyError) or lacks_right(answer[0].message)


def _listed(seats: Sequence[Seat]) -> str:
    shown = ", ".join(map(str, seats[:6]))
    return shown + (f" and {len(seats) - 6} more" if len(seats) > 6 else "")
