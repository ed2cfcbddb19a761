"""Findings about passwords: every server refuses the retired one, accepts the previous one, and requires one at all.

These functions judge the results of new logins. They never see a password.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from shardwright.model.auth_state import AuthState
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat

Tried = Mapping[Seat, bool]
"""Whether each server accepted a new login. Servers that did not answer are missing."""


def standing_findings(standings: Mapping[Seat, AuthState], *, stale_files: bool = False) -> Iterator[Finding]:
    """Findings about the users that servers have.

    Args:
        standings: the users of each server that answered.
        stale_files: whether this run changed the running servers but not their configuration files.
    """
    for seat, standing in standings.items():
        name = seat.name
        if standing.open:
            text = f"{name} accepts commands without a password"
            yield Finding(
                "password-open",
                Severity.ERROR,
                name,
                text,
                "run a deploy: it requires a password once the cluster is healthy",
            )
        yield from unnamed_findings({seat: standing})
        # That follows any restart with a newer engine, and takes nothing from clients. So it must not stop a reboot.
        if behind := sorted(standing.behind_role):
            text = (
                f"{name} has commands of vector sets or modules that the roles of {', '.join(behind)} do not allow yet"
            )
            yield Finding("user-unlike", Severity.WARNING, name, text, "run a deploy: it allows them")
        if unlike := sorted((standing.to_set - standing.behind_role) | standing.to_limit | standing.leaked):
            text = f"{name} differs from cluster.yml in the permissions or passwords of {', '.join(unlike)}"
            yield Finding("user-unlike", Severity.ERROR, name, text, "run a deploy: it sets them")
    if stale_files:
        text = "the running servers were changed, but not their files: a server that restarts accepts the old password again"
        yield Finding(
            "password-files", Severity.WARNING, "files", text, f"shardwright deploy {ENVIRONMENT}  writes them"
        )


def unnamed_findings(standings: Mapping[Seat, AuthState]) -> Iterator[Finding]:
    """The passwords that servers accept for users of `cluster.yml`, and that the file lacks."""
    hint = "run a deploy: it asks for the consent locks-out-clients, and removes them"
    for seat, standing in standings.items():
        if standing.unnamed:
            text = f"{seat.name} accepts {standing.unnamed} passwords that are not in cluster.yml"
            yield Finding("password-unnamed", Severity.WARNING, seat.name, text, hint)
        for user in sorted(standing.unnamed_of):
            text = f"{seat.name} accepts passwords of the user {user} that are not in cluster.yml"
            yield Finding("password-unnamed", Severity.WARNING, seat.name, text, hint)


def retired_findings(seats: Collection[Seat], tried: Tried, field: str) -> Iterator[Finding]:
    """Check that every server refuses a retired password.

    Args:
        seats: all servers to check.
        tried: the result of a login with that password, by server.
        field: the field of `cluster.yml` that holds the password.
    """
    code = "password-retired"
    for seat in sorted(e for e, lets_in in tried.items() if lets_in):
        text = f"{seat} still accepts the retired password"
        yield Finding(
            code, Severity.ERROR, seat.name, text, "run a deploy: it removes that password once the cluster is healthy"
        )
    for seat in sorted({*seats} - tried.keys()):
        text = f"{seat} did not answer, so it may still accept the retired password"
        yield Finding(code, Severity.ERROR, seat.name, text, "bring it back, then deploy")
    if len(tried) == len(seats) and not any(tried.values()):
        text = f"all {len(seats)} servers refused a login with the retired password"
        yield Finding(code, Severity.OK, _subject(field), text, f"{field}.retired can be removed from cluster.yml")


def previous_findings(seats: Collection[Seat], tried: Tried, field: str) -> Iterator[Finding]:
    """Check that every server still accepts the previous password. Takes the same arguments as `retired_findings`."""
    code, hint = (
        "password-previous",
        f"give every client the new one, then rename {field}.previous to retired and deploy",
    )
    refusing = sorted(e for e, lets_in in tried.items() if not lets_in)
    for seat in refusing:
        text = f"{seat} refuses the previous password"
        yield Finding(code, Severity.ERROR, seat.name, text, "run a deploy: it adds that password again")
    if not refusing:
        text = f"{len(tried)} of {len(seats)} servers also accept the previous password"
        yield Finding(code, Severity.INFO, _subject(field), text, hint)


def _subject(field: str) -> str:
    return "passwords" if field == "security" else field
