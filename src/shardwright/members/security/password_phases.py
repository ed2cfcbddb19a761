"""Plans a password rotation: compares the users of the servers with `cluster.yml`. Pure; no step holds a password.

The order is safe because every server can log in to every other one at any moment. First, all servers accept the new
password. Then all of them replicate with it. Only when the cluster is healthy do they refuse the old one.

A server without a password can't accept a second one: the first password that it gets closes it to all other logins.
Until then, `AUTH PASSWORD` fails there, but `AUTH default ANYTHING` works. So its peers log in with a user name for a
while. The server gets its password at the very end, and then the peers drop the user name. If the run restarts servers,
they close earlier: see `closes_before_restarts`.

A leaked password is the exception: it ends first, and for a moment the servers can't log in to each other.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from shardwright.model.auth_state import DEFAULT, AuthState, Credential, alone
from shardwright.model.plan import Phase, Restart, Until, steps_of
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
from shardwright.spec.model import Security

LIMIT = 30.0

Standings = Mapping[Seat, AuthState]


def swap_phase(standings: Standings, members: str = "servers") -> Phase | None:
    """Replace leaked passwords, and close the connections of their users. See `server.leaked_passwords`."""
    steps = tuple(
        SwapPassword(seat, tuple(sorted(one.leaked))) for seat, one in sorted(standings.items()) if one.leaked
    )
    return Phase(f"replace the retired password on {members}", steps, Until.LOGGED_IN, LIMIT) if steps else None


def renew_phase(standings: Standings, members: str = "servers") -> Phase | None:
    """Let members log in to each other again. They learn the new password here, so their own swap must be done."""
    waiting = {seat: one.leaked_login for seat, one in standings.items() if one.leaked_login}
    steps = tuple(RenewLogin(seat, owner) for seat, owner in sorted(waiting.items()))
    return Phase(f"let {members} log in with the new password", steps, Until.LOGGED_IN, LIMIT) if steps else None


def admit_phase(standings: Standings, valid: frozenset[Credential], *, ends_restore: bool = False) -> Phase | None:
    """Add the passwords in `valid` to servers that lack one. Open servers get theirs later."""
    steps = tuple(
        AdmitPassword(e, ends_restore) for e, s in sorted(standings.items()) if not s.open and valid - s.takes
    )
    return Phase("accept the new password", steps, Until.LOGGED_IN, LIMIT) if steps else None


def set_phases(standings: Standings) -> tuple[Phase, ...]:
    """Add missing users, rights and passwords, first on one server: a replica, if possible.

    If that server refuses a rule, no other server is changed.
    """
    steps = [SetUsers(e, tuple(sorted(s.to_set))) for e, s in sorted(standings.items()) if s.to_set]
    steps.sort(key=lambda step: not standings[step.node].replica)
    parts = ("set the users on one server", steps[:1]), ("set the users", steps[1:])
    return tuple(Phase(name, tuple(part), Until.LOGGED_IN, LIMIT) for name, part in parts if part)


def limit_phase(standings: Standings) -> Phase | None:
    """Remove rights and retired passwords that users should no longer have."""
    steps = tuple(LimitUsers(e, tuple(sorted(s.to_limit))) for e, s in sorted(standings.items()) if s.to_limit)
    return Phase("limit the users", steps, Until.LOGGED_IN, LIMIT) if steps else None


def use_phase(standings: Standings, named: str = DEFAULT) -> Phase | None:
    """Make servers replicate with the right password and the user `named`. Every server must accept that login already.

    The user `default` is named only while some server is still open.
    """
    user = named if named != DEFAULT or any(s.open for s in standings.values()) else ""
    steps = tuple(UsePassword(e, user) for e, s in sorted(standings.items()) if not s.replicates or s.user != user)
    return Phase("replicate with the password", steps, Until.LOGGED_IN, LIMIT) if steps else None


def can_use_later(standings: Standings) -> bool:
    """Whether the new files accept the logins that are in use. Then these stay in use until all files are written.

    A server that restarts with its old file would refuse peers that already use the new password.
    """
    return all(standing.uses_previous for standing in standings.values())


def retire_phase(standings: Standings, valid: frozenset[Credential], *, ends_restore: bool = False) -> Phase | None:
    """Remove passwords that are not in `valid`, and those that CONFIG REWRITE would bring back.

    Passwords that `cluster.yml` does not know need a consent, because someone may use them: see `revocations`.
    """
    steps = tuple(
        RetirePassword(seat, closing=standing.open, ends_restore=ends_restore)
        for seat, standing in sorted(standings.items())
        if valid and (standing.takes - valid or (not standing.kept and alone(standing, valid)))
    )
    return Phase("refuse the old password", steps, Until.LOGGED_IN, LIMIT) if steps else None


def closes_before_restarts(security: Security) -> bool:
    """Whether all open servers must get their first password before one of them restarts.

    A restarted replica that logs in as `default` sends the password alone, which an open primary refuses. With any
    other user, each server closes by its own restart. The proxies in a pod need that: they learn their login only then.
    """
    return security.replication is not None and security.replication.user == DEFAULT


def with_closing(
    phases: Sequence[Phase],
    last: Sequence[Phase],
    security: Security,
    owner: Callable[[Seat], Seat] = lambda seat: seat,
) -> tuple[Phase, ...]:
    """The `phases` of a plan for open servers, together with the `last` ones of the rotation, in the order of the run.

    `owner` gives the server that a Sentinel restarts with, if it has no start of its own.
    """
    restarted = {step.node for step in steps_of(phases) if isinstance(step, Restart)}
    if restarted and closes_before_restarts(security):
        first = next(number for number, phase in enumerate(phases) if has_restarts(phase))
        return *phases[:first], *last, *phases[first:]
    remaining = []
    for phase in last:
        # A restart has brought the users of the new file.
        if steps := tuple(step for step in phase.steps if owner(step.node) not in restarted):
            remaining.append(replace(phase, steps=steps))
    return *phases, *remaining


def has_restarts(phase: Phase) -> bool:
    """Whether the phase restarts a server or a Sentinel."""
    return any(isinstance(step, Restart) for step in phase.steps)
