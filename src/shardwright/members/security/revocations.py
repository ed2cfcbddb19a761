"""Plans the last steps of a deploy: they take off the members what has left `cluster.yml`. Pure.

A user that is switched off keeps its sessions, with all their rights. ACL DELUSER would close them, but also the link of a
replica, and its primary may then refuse writes. Some engines also run the queued commands of a deleted user as `default`.
So a user is switched off, then loses its sessions, and is deleted only when no link is left.

The end of a login needs no consent. What clients would notice beyond that waits for one, and holds up nothing else.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.model.auth_state import DEFAULT, MEMBER_PREFIX
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard, Phase, Plan, Until
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.security_steps import CloseSessions, DropPasswords, Revocation, SwitchOffUser
from shardwright.model.wire import Command
from shardwright.model.wording import count, listed
from shardwright.server.accounts import hashes_of, retired_hashes
from shardwright.server.commands import close_sessions, delete_user
from shardwright.server.leaked_passwords import UNCLOSED
from shardwright.server.logins import drop_commands
from shardwright.server.sidecar_user import only_watches
from shardwright.server.users import Users, former_members, switch_off, unmark
from shardwright.spec.model import Security, UserSpec

LIMIT = 30.0
_PHASES = {
    SwitchOffUser: "switch off removed users",
    CloseSessions: "close the sessions of former users",
    DropPasswords: "refuse passwords that cluster.yml lacks",
}

Client = Mapping[str, str]
"""The fields of a line of CLIENT LIST."""


@dataclass(frozen=True, slots=True)
class Member:
    """A server or Sentinel.

    Attributes:
        users: those that it has.
        security: those that it should have.
        removed: those that an earlier `cluster.yml` has given it, and that may end now.
        is_sentinel: whether it is a Sentinel.
        clients: its connections; None unless it has listed them.
    """

    users: Users
    security: Security = field(repr=False)
    removed: Collection[str] = ()
    is_sentinel: bool = False
    clients: Sequence[Client] | None = None

    @property
    def declared(self) -> dict[str, UserSpec]:
        """The users of `cluster.yml`, by name."""
        return {user.name: user for user in (self.security.default, *self.security.others)}

    @property
    def ending(self) -> list[str]:
        """The users that must not log in, and may still have sessions."""
        declared, names = self.declared, former_members(self.security, self.users)
        for name, user in sorted(self.users.items()):
            if name not in declared:
                if name in self.removed or user.unclosed:
                    names.append(name)
            elif not declared[name].enabled and (user.active or user.open or user.hashes or user.unclosed):
                names.append(name)
        return names

    def sessions(self, user: str) -> list[Client]:
        """The connections of a user that are those of clients.

        Sentinels and sidecars get a new login before the user ends, and connect again with that.
        """
        if user.startswith(MEMBER_PREFIX) or only_watches(self.users[user]):
            return []
        sessions = []
        for client in self.clients or ():
            is_member = _is_link(client) or client.get("name", "").startswith("sentinel-")
            # One connection has listed them, and the reconciler keeps one to ask for roles. Libraries name themselves.
            command = client.get("cmd")
            is_ours = command == "client|list" or (command == "role" and not client.get("lib-name"))
            # Until its first command, each connection has the user default.
            if client.get("user") == user and not is_member and not is_ours and command != "NULL":
                sessions.append(client)
        return sessions

    def has_link(self, user: str) -> bool:
        """Whether a replica has logged in as this user. It keeps that link, whatever login it would send now."""
        return any(client.get("user") == user and _is_link(client) for client in self.clients or ())


def _is_link(client: Client) -> bool:
    flags = client.get("flags", "")
    return "M" in flags or ("S" in flags and "O" not in flags)


def plan_revocations(members: Mapping[Seat, Member], allowed: Collection[str]) -> Plan[Revocation]:
    """The steps that follow those of `Rotation.retire`. Those that lack their consent are postponed."""
    steps: list[Revocation] = []
    waiting: dict[tuple[HazardKind, str], list[CloseSessions | DropPasswords]] = {}
    for seat, member in sorted(members.items()):
        steps += (SwitchOffUser(seat, name) for name in sorted(member.removed) if member.users[name].active)
        for consent, candidates in (
            (HazardKind.DISCONNECTS_CLIENTS, _closings(seat, member)),
            (HazardKind.LOCKS_OUT_CLIENTS, _drops(seat, member)),
        ):
            for step in candidates:
                if step.number and consent not in allowed:
                    waiting.setdefault((consent, step.user), []).append(step)
                else:
                    steps.append(step)
    phases = []
    for kind, name in _PHASES.items():
        if of_kind := tuple(step for step in steps if isinstance(step, kind)):
            phases.append(Phase(name, of_kind, Until.LOGGED_IN, LIMIT))
    return Plan(tuple(phases), postponed=tuple(_hazard(*key, group) for key, group in waiting.items()))


def _closings(seat: Seat, member: Member) -> Iterator[CloseSessions]:
    if member.clients is None:
        return
    for name in member.ending:
        sessions, has_link = member.sessions(name), member.has_link(name)
        if sessions or not has_link:
            yield CloseSessions(seat, name, deletes=name not in member.declared and not has_link, number=len(sessions))


def _drops(seat: Seat, member: Member) -> Iterator[DropPasswords]:
    sidecars = member.security.sidecar_login
    for name, wanted in member.declared.items():
        user = member.users.get(name)
        if user is None or user.open or not hashes_of(wanted):
            continue
        # haproxy keeps its password until a deploy reloads it.
        if sidecars is not None and name == sidecars.user and not member.security.ends_sidecar:
            continue
        others = user.hashes - {*hashes_of(wanted), *retired_hashes(wanted), UNCLOSED}
        if others or user.unclosed:  # after a revert, the user is back and has the mark of `switch_off`
            yield DropPasswords(seat, name, len(others))


def _hazard(consent: HazardKind, user: str, steps: Sequence[CloseSessions | DropPasswords]) -> Hazard:
    places = listed([step.node for step in steps])
    if consent is HazardKind.DISCONNECTS_CLIENTS:
        connections = count(sum(step.number for step in steps), "open connection")
        text = f"the user {user} loses its login, but has {connections} on {places}; they work until they are closed"
        return Hazard(consent, user, text)
    section = "security" if user == DEFAULT else f"users.{user}"
    text = (
        f"the user {user} has a password on {places} that is not in cluster.yml; clients that send it would be refused. "
        f"To keep it for now, write it as {section}.previous"
    )
    return Hazard(consent, user, text)


def revocation_commands(step: Revocation, member: Member) -> list[Command]:
    """The commands of a step. Each may be sent only if the one before has worked."""
    name = step.user
    if isinstance(step, SwitchOffUser):
        return [switch_off(name)]
    if isinstance(step, DropPasswords):
        return drop_commands(member.declared[name], is_sentinel=member.is_sentinel)
    if member.has_link(name):
        return [(*close_sessions(name), "TYPE", kind) for kind in ("normal", "pubsub")]
    return [close_sessions(name), delete_user(name) if step.deletes else unmark(name)]


def leftover_findings(members: Mapping[Seat, Member]) -> Iterator[Finding]:
    """The users that are switched off, but whose sessions have not all been closed."""
    places: dict[tuple[str, bool], list[Seat]] = {}
    for seat, member in sorted(members.items()):
        for name in member.ending:
            if member.users[name].unclosed and not member.users[name].active:
                only_linked = member.has_link(name) and not member.sessions(name)
                places.setdefault((name, only_linked), []).append(seat)
    for (name, only_linked), seats in places.items():
        if only_linked:
            text = f"the user {name} is switched off, but replicas of {listed(seats)} keep a link that it has opened"
            yield Finding("user-in-use", Severity.WARNING, name, text, f"shardwright restart {ENVIRONMENT}  ends them")
        else:
            text = f"the user {name} is switched off, but its sessions on {listed(seats)} have not been closed"
            yield Finding("user-unlike", Severity.WARNING, name, text, "run a deploy: it closes them")
