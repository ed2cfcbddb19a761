"""`Revocations`: takes removed users, their sessions and unnamed passwords off servers and Sentinels.

A removed user looks like one that somebody has made by hand. Only the platform's record tells them apart. That is needed
until the user is switched off on all members: from then on, it has the mark of `server.users.switch_off`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from shardwright.errors import ApplyError
from shardwright.members.phase_frame import PhaseFrame
from shardwright.members.security.control.password_rotation import Rotation, Survey
from shardwright.members.security.revocations import Member, leftover_findings, plan_revocations, revocation_commands
from shardwright.model.auth_state import MEMBER_PREFIX
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard, Phase, Plan, Restart, Shutdown, Step
from shardwright.model.progress import Progress
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.security_steps import CloseSessions, DropPasswords, Revocation, SwitchOffUser
from shardwright.model.wire import Command, Silence, refusal_of
from shardwright.ports import TIMEOUT, Answer
from shardwright.server.logins import listed_users
from shardwright.server.replies import parse_clients, text_of
from shardwright.server.restore_access import is_restoring
from shardwright.server.sidecar_user import only_watches
from shardwright.spec.model import Security

_NOBODY = Survey({}, {}, {}, {})


@dataclass(frozen=True)
class Revocations:
    """What members have beyond `cluster.yml`, as of one look.

    Attributes:
        rotation: that of the run.
        servers: the users of the servers.
        sentinels: those of the Sentinels.
        for_sentinels: gives the users that Sentinels should have.
        save: makes a Sentinel write its users to its file.
    """

    rotation: Rotation
    servers: Survey
    sentinels: Survey = _NOBODY
    for_sentinels: Callable[[Security], Security] = replace
    save: Sequence[Command] = ()

    def forecast(self, made: Plan, owner: Callable[[Seat], Seat] = lambda seat: seat) -> Plan:
        """The plan `made`, with the steps of `carry_out` at its end. For `owner`, see `with_closing`."""
        if not self._is_due:
            return made
        # A start brings the users of the new file.
        ended = {step.node for step in made.steps if isinstance(step, Restart | Shutdown)}
        members = {}
        for seat, member in self._members().items():
            if seat not in ended and owner(seat) not in ended:
                members[seat] = self._after_catch_up(member) if seat in self.rotation.caught_up else member
        last = plan_revocations(members, self.rotation.allowed)
        phases = [Phase[Step](one.name, one.steps, one.until, one.limit) for one in last.phases]
        return replace(made, phases=(*made.phases, *phases), postponed=(*made.postponed, *last.postponed))

    @staticmethod
    def _after_catch_up(member: Member) -> Member:
        return replace(member, users={name: replace(user, hashes=frozenset()) for name, user in member.users.items()})

    def carry_out(
        self, progress: Progress, reviewed: Collection[str] | None, down: Collection[Seat]
    ) -> tuple[Hazard, ...]:
        """Take the steps. Call this after `Rotation.retire`. Returns the hazards of those that wait for a consent.

        Args:
            progress: is told of each phase.
            reviewed: the steps of a saved plan, as text. Others are left out.
            down: the members that the run goes on without.

        Raises:
            ApplyError: ``step-refused``.
        """
        if not self._is_due:
            return ()
        members = self._members()
        last = plan_revocations(members, self.rotation.allowed)
        taken: list[Revocation] = []
        frame = PhaseFrame(self.rotation.require_lock, progress, self.rotation.record)
        for phase in last.phases:
            chosen = (step for step in phase.steps if reviewed is None or str(step) in reviewed)
            if steps := tuple(step for step in chosen if self._is_ready(step, members[step.node], taken)):
                with frame.running(Phase(phase.name, steps, phase.until, phase.limit)):
                    self._send(steps, members)
                taken += steps
        has_heard_all = not (self.servers.unheard or self.sentinels.unheard or down)
        is_done = all(step in taken for step in last.steps if isinstance(step, SwitchOffUser))
        record = self.rotation.user_record
        if record is not None and self.rotation.writes_files and has_heard_all and is_done and not self._in_use:
            record.forget([user.name for user in self.rotation.security.others])
        return last.postponed

    def findings(self) -> Iterator[Finding]:
        """What is left, and why."""
        yield from leftover_findings(self._members())
        for name, who in sorted(self._in_use.items()):
            text = f"the user {name} has left cluster.yml, but stays: {who} may still log in with it"
            verb = "restart" if who == "replicas" else "deploy"
            yield Finding("user-in-use", Severity.WARNING, name, text, f"shardwright {verb} {ENVIRONMENT}  ends that")

    @property
    def _is_due(self) -> bool:
        """Hosts that are left out keep their files, and may log in with what those have."""
        return self.rotation.revokes and self.rotation.retires and not is_restoring(self.rotation.security)

    @property
    def _all(self) -> Survey:
        servers, sentinels = self.servers, self.sentinels
        return replace(
            servers, entered={**servers.entered, **sentinels.entered}, replies={**servers.replies, **sentinels.replies}
        )

    @cached_property
    def _removed(self) -> set[str]:
        """The record is read only if a member has a user that `cluster.yml` lacks."""
        security = self.rotation.security
        names = {name for replies in self._all.replies.values() for name in listed_users(replies)}
        names -= {user.name for user in (security.default, *security.others)}
        names = {name for name in names if not name.startswith(MEMBER_PREFIX)}
        record = self.rotation.user_record
        return names.intersection(record.read()) if names and record is not None else set()

    @cached_property
    def _in_use(self) -> dict[str, str]:
        """The removed users that must stay for now, each with who needs it."""
        security, removed = self.rotation.security, self._removed
        in_use = dict.fromkeys(removed & self.rotation.lasting_logins(self.servers), "replicas")
        if security.sidecar_login is not None and not security.ends_sidecar:
            for replies in self.servers.replies.values():
                users = listed_users(replies)
                for name in removed & users.keys():
                    if users[name].active and only_watches(users[name]):
                        in_use[name] = "exporters and haproxy"
        return in_use

    def _members(self) -> dict[Seat, Member]:
        """A list of clients can be long, so only members with a user that ends are asked for it."""
        removed = self._removed - self._in_use.keys()
        members = {}
        for seat, replies in self._all.replies.items():
            users, is_sentinel = listed_users(replies), seat in self.sentinels.replies
            security = self.for_sentinels(self.rotation.security) if is_sentinel else self.rotation.security
            members[seat] = Member(users, security, removed & users.keys(), is_sentinel)
        questions = {seat: (("CLIENT", "LIST"),) for seat, member in members.items() if member.ending}
        for seat, answer in self._ask(questions).items():
            if not isinstance(answer, Silence) and not refusal_of(answer):
                members[seat] = replace(members[seat], clients=parse_clients(text_of(answer[0])))
        return members

    def _is_ready(self, step: Revocation, member: Member, taken: Collection[Revocation]) -> bool:
        """A saved plan may have left out the steps that this one builds on."""
        if isinstance(step, CloseSessions):
            return not member.users[step.user].active or SwitchOffUser(step.node, step.user) in taken
        if isinstance(step, DropPasswords):
            standings = (*self.servers.standings.values(), *self.sentinels.standings.values())
            return all(one.replicates or one.has_adopted_login for one in standings)
        return True

    def _send(self, steps: Iterable[Revocation], members: Mapping[Seat, Member]) -> None:
        """All members get their next command together. One that refuses gets no more, and stops no other."""
        queues: dict[Seat, list[tuple[Revocation, Command]]] = {}
        for step in steps:
            member = members[step.node]
            commands = (*revocation_commands(step, member), *(self.save if member.is_sentinel else ()))
            queues.setdefault(step.node, []).extend((step, command) for command in commands)
        failures = []
        while turn := {seat: queue.pop(0) for seat, queue in queues.items() if queue}:
            for seat, answer in self._ask({seat: (command,) for seat, (_, command) in turn.items()}).items():
                if refusal := refusal_of(answer):
                    failures.append(f"could not {turn[seat][0]}: {refusal}")
                    del queues[seat]
        if failures:
            hint = "fix what the server reports, then run the same command again"
            raise ApplyError("step-refused", failures[0], hint=hint)

    def _ask(self, requests: Mapping[Seat, Sequence[Command]]) -> dict[Seat, Answer]:
        if not requests:
            return {}
        return self.rotation.transport_with_working_logins(self._all).ask(requests, timeout=TIMEOUT)
