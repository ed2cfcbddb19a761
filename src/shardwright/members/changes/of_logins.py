"""The changes of users and passwords. A password shows only that it changes. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from shardwright.members.changes.steps import Steps
from shardwright.members.replaced.live_servers import LiveServer
from shardwright.members.replaced.replaced_rights import rights_change
from shardwright.model.auth_state import DEFAULT
from shardwright.model.plan import Restart
from shardwright.model.seat import Seat
from shardwright.model.security_steps import (
    AdmitPassword,
    CloseSessions,
    DropPasswords,
    LimitUsers,
    RetirePassword,
    Revocation,
    SetUsers,
    SwapPassword,
    SwitchOffUser,
)
from shardwright.model.spec_change import AT_ONCE, Action, SpecChange
from shardwright.server.accounts import hashes_of, retired_hashes
from shardwright.spec.model import Security, UserSpec

LoginStep = AdmitPassword | RetirePassword | SwapPassword | SetUsers | LimitUsers | Revocation
_NEW = "the new password is accepted"
_RETIRED = "the old password is refused"
_FIRST = SpecChange(Action.ADD, "security.password", note="clients without a password are refused")


def login_changes(steps: Steps, security: Security, servers: Mapping[Seat, LiveServer]) -> Iterator[SpecChange]:
    """`servers` have the users as they were before the first step."""
    declared = {user.name: user for user in (security.default, *security.others)}
    groups: dict[SpecChange, list[LoginStep]] = {}
    for step in steps.unlisted:
        # To the user, no password changes when a restore gives up its temporary one.
        if isinstance(step, AdmitPassword | RetirePassword) and step.ends_restore:
            continue
        if isinstance(step, LoginStep):
            # Sentinels have copies of the servers' users.
            example = servers.get(step.node) or next(iter(servers.values()), None)
            for change in _changes(step, declared, example):
                groups.setdefault(change, []).append(step)
    if closed := _closed_by_restart(steps, security, servers):
        groups.setdefault(_FIRST, [])
    for change, group in groups.items():
        seats = [step.node for step in group] + (closed if change == _FIRST else [])
        yield replace(change, only_on=steps.only_on(seats), cost=steps.take(group))


def _closed_by_restart(steps: Steps, security: Security, servers: Mapping[Seat, LiveServer]) -> list[Seat]:
    """The servers that get their first password from their files. They need no step for it."""
    if security.password is None:
        return []
    closed = []
    for step in steps.all:
        if isinstance(step, Restart) and step.node in servers:
            default = servers[step.node].users.get(DEFAULT)
            if default is not None and default.active and default.open:
                closed.append(step.node)
    return closed


def _changes(step: LoginStep, declared: Mapping[str, UserSpec], server: LiveServer | None) -> Iterator[SpecChange]:
    if isinstance(step, AdmitPassword):
        yield _password(DEFAULT, _NEW)
    elif isinstance(step, RetirePassword) and step.closing:
        yield _FIRST
    elif isinstance(step, RetirePassword):
        yield _password(DEFAULT, _RETIRED)
    elif isinstance(step, SwapPassword):
        for name in filter(declared.__contains__, step.users):
            yield _password(name, "the retired password is replaced, and its connections are closed")
    elif isinstance(step, SwitchOffUser):
        yield SpecChange(Action.REMOVE, f"users.{step.user}", note="can no longer log in")
    elif isinstance(step, CloseSessions):
        if step.number:
            yield SpecChange(Action.REMOVE, f"users.{step.user}", note="its open connections are closed")
    elif isinstance(step, DropPasswords):
        if step.number:
            yield _password(step.user, "passwords that are not in cluster.yml are refused")
    else:
        for name in filter(declared.__contains__, step.users):  # the others are those of the members themselves
            yield from _user_changes(declared[name], server)


def _user_changes(user: UserSpec, server: LiveServer | None) -> list[SpecChange]:
    name = f"users.{user.name}"
    unspecific = [SpecChange(Action.CHANGE, name, note="gets the rights and passwords of cluster.yml")]
    if server is None or not server.users:
        return unspecific
    live = server.users.get(user.name)
    if live is None or not live.active:
        return [SpecChange(Action.ADD, name, new=f"role {user.role}", note=AT_ONCE)] if user.enabled else []
    if not user.enabled:
        return [SpecChange(Action.REMOVE, name, note="can no longer log in")]

    changes = []
    if rights := rights_change(user, server):
        changes.append(SpecChange(Action.CHANGE, name, new=rights, note=AT_ONCE))
    if user.name != DEFAULT and not live.hashes.issuperset(hashes_of(user)):  # `default` has steps of its own
        changes.append(_password(user.name, _NEW))
    if user.name != DEFAULT and not live.hashes.isdisjoint(retired_hashes(user)):
        changes.append(_password(user.name, _RETIRED))
    return changes or unspecific


def _password(user: str, note: str) -> SpecChange:
    return SpecChange(Action.CHANGE, "security.password" if user == DEFAULT else f"users.{user}.password", note=note)
