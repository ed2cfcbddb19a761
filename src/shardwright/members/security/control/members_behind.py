"""For `status`: names the members that run with what an earlier deploy gave them, while the others are up to date."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from shardwright.members.replication.held_servers import is_held
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.security.behind import locks_out
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.login import Login
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.model.wording import listed
from shardwright.server.accounts import hash_of
from shardwright.server.error_replies import lacks_right
from shardwright.server.logins import listed_users

_HINT = f"if this cluster.yml is the current one,  shardwright deploy {ENVIRONMENT}  catches it up"
_LOCKED = "refuses the current password, and still accepts the one that it had, even if that is retired"
_CERTIFICATE = "has an earlier certificate"
_SIGNS = {
    "password-retired": "still accepts a retired password",
    "password-unnamed": "accepts a password that the others refuse, such as a retired one",
    "user-unlike": "has other users or passwords",
    "replication-password": "has other users or passwords",
    "tls-expired": _CERTIFICATE,
    "tls-not-loaded": _CERTIFICATE,
    "tls-wrong-ca": _CERTIFICATE,
    "setting-differs": "has other settings",
}
"""What a finding says about a member, if another host does not have it."""


def with_members_behind(
    report: Report,
    servers: Mapping[Seat, ObservedServer],
    sentinels: Collection[Seat],
    silences: Collection[Silence],
    rotation: Rotation | None,
) -> Report:
    """The report, with a finding for each host that is behind. The members are those of the look that made it."""
    answering = [*servers, *sentinels]
    locked = {one.seat: one for one in silences if locks_out(one) and not lacks_right(one.detail)}
    if not answering or rotation is None:
        return report
    retired = [*_retired_findings(rotation, answering, [*locked])]
    held = {seat.name for seat, server in servers.items() if is_held(server)}  # by settings, until they have synced
    lasting = (one for one in report.findings if one.code != "setting-differs" or one.subject not in held)
    signs = _signs((*retired, *lasting), answering)
    for seat, silence in locked.items():
        signs[seat] = [_LOCKED if silence.reason == "unauthorised" else _CERTIFICATE]

    findings = []
    for host in sorted({seat.host for seat in signs}):
        seats = sorted(seat for seat in signs if seat.host == host)
        if {seat.host for seat in answering} == {host}:
            continue  # there is nothing to compare it with
        reasons = "; it ".join(dict.fromkeys(sign for seat in seats for sign in signs[seat]))
        severity = Severity.ERROR if locked.keys() & seats else Severity.WARNING
        findings.append(
            Finding("member-behind", severity, host, f"{host} is behind ({listed(seats)}): it {reasons}", _HINT)
        )
    # The usual advice is to find the password that they have.
    explained = {seat.name for seat in locked if any(finding.subject == seat.host for finding in findings)}
    others = (replace(finding, hint=_HINT) if finding.subject in explained else finding for finding in report.findings)
    return replace(report, findings=(*findings, *retired, *others))


def _signs(findings: Sequence[Finding], answering: Sequence[Seat]) -> dict[Seat, list[str]]:
    hosts = {seat.host for seat in answering}
    signs: dict[Seat, list[str]] = {}
    for code, sign in _SIGNS.items():
        subjects = {finding.subject for finding in findings if finding.code == code}
        seats = [seat for seat in answering if seat.name in subjects]
        # What most hosts lack is an edit that has not been deployed.
        if 2 * len({seat.host for seat in seats}) <= len(hosts):
            for seat in seats:
                signs.setdefault(seat, []).append(sign)
    return signs


def _retired_findings(rotation: Rotation, answering: Sequence[Seat], locked: Sequence[Seat]) -> Iterator[Finding]:
    """Servers log refused logins. So it tries a password only where it can't read the users."""
    retiring = [user for user in (rotation.security.default, *rotation.security.others) if user.retired is not None]
    if not retiring:
        return
    users = {seat: listed_users(replies) for seat, replies in rotation.survey_users(answering).replies.items()}
    for user in retiring:
        assert user.retired is not None
        accepts = rotation.try_login(Login(user.retired, user.name), locked)[0]
        for seat, own in users.items():
            accepts[seat] = user.name in own and hash_of(user.retired) in own[user.name].hashes
        for seat in sorted(seat for seat in accepts if accepts[seat]):
            text = f"{seat} still accepts the retired password of the user {user.name}"
            yield Finding(
                "password-retired", Severity.ERROR, seat.name, text, f"shardwright deploy {ENVIRONMENT}  removes it"
            )
