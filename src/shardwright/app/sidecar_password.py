"""Finds the password of `Security.sidecar` before a run plans anything. See `server.sidecar_user`.

Only a deploy can give the sidecars a password, so only a deploy sets a new one on the servers.
"""

from __future__ import annotations

from dataclasses import replace

from shardwright.app.environment import Environment
from shardwright.app.member_identity import WITHOUT_MEMBER_LOGINS, server_replies
from shardwright.app.session import Session
from shardwright.app.verbs import Lock, Verb
from shardwright.errors import ObservationError
from shardwright.model.auth_state import SIDECAR
from shardwright.model.run import Command
from shardwright.model.secret import Secret
from shardwright.model.wording import listed
from shardwright.server.replies import text_of
from shardwright.server.sidecar_user import commonest_password, unsealed, with_sidecar_password
from shardwright.server.users import lines
from shardwright.spec.model import ClusterSpec

FIRST_HOSTS = 3
"""How many hosts are asked first. Ansible has a run for each host: all must choose alike, and none should ask all."""


def needs_sidecar_password(spec: ClusterSpec, command: Command) -> bool:
    """Whether shardwright makes the user of the sidecars, and this verb compares or writes users."""
    return spec.security.sidecar is not None and command not in WITHOUT_MEMBER_LOGINS


def password_on_servers(session: Session) -> Secret | None:
    """The password that most running servers on hosts have; None if none tells."""
    spec = session.environment.spec
    for hosts in (spec.hosts[:FIRST_HOSTS], spec.hosts[FIRST_HOSTS:]):
        replies = server_replies(session, hosts, ("ACL", "LIST"))
        users = [text_of(line) for reply in replies for line in reply]
        if password := commonest_password(unsealed(users, spec.security)):
            return password
    return None


def sealed_text(spec: ClusterSpec, password: Secret) -> str:
    """The user's line with this password, by which a front end can hand it to a later run."""
    security = with_sidecar_password(spec, password).security
    return "".join(f"{line}\n" for line in lines(security) if line.split()[1] == SIDECAR)


def password_in(text: str, spec: ClusterSpec) -> Secret | None:
    """The password in a `sealed_text`; None if the text has none that this spec opens."""
    return commonest_password(unsealed(text.splitlines(), spec.security))


def takes_new_password(verb: Verb) -> bool:
    """Whether a run that has found no password takes a new one. Otherwise it leaves the user as it is.

    A run that changes nothing takes one to report that the servers differ from `cluster.yml`.
    """
    return verb.installs or verb.lock is Lock.NEVER


def with_found_password(environment: Environment, password: Secret | None, verb: Verb) -> Environment:
    """The environment with this password for its sidecars. For None, see `takes_new_password`."""
    if password is None and not takes_new_password(verb):
        return environment
    return replace(environment, spec=with_sidecar_password(environment.spec, password or environment.new_password()))


def refuse_unread_hosts(session: Session) -> None:
    """Refuse a new password if a host may have had one. Call this after the inspection, which reports hosts that are down.

    Raises:
        ObservationError: ``password-untold``.
    """
    down = {seat.host for seat in session.down}
    if unread := [name for name in session.environment.unread_hosts if name not in down]:
        text = (
            f"the files of {listed(unread)} could not be read at the start of this run, so it is not known whether the "
            "exporters and proxies have a password already"
        )
        raise ObservationError("password-untold", text, hint="run the same command again")
