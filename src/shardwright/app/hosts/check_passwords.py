"""Checks that running servers accept a password of `cluster.yml` before they get a new configuration file.

Without this check, a server could restart with a password that the other servers don't know, and could log in nowhere.
If a server accepts no password of `cluster.yml`, the deploy is refused. The others learn the new password before files
are written. If no file of a running server would change, no server is asked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import closing

from shardwright.app.sentinel_consent import check_sentinels
from shardwright.app.session import Session
from shardwright.errors import ServersSilent, ShardwrightError
from shardwright.members.replication.silence_remedies import CUT_OFF, refusal_hint
from shardwright.members.security.control.password_rotation import OpenTransport, Rotation, refused
from shardwright.model.seat import Seat
from shardwright.model.servers import Servers
from shardwright.model.wire import Silence
from shardwright.platforms.hosts.blueprint.model import Blueprint, File, Instance
from shardwright.platforms.hosts.changes.plan import Stage, changes
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.takeover.old_servers import old_servers
from shardwright.ports import Transport
from shardwright.spec.model import HostSpec, Security

CONTACT_SECONDS = 10.0


def servers_with_new_config(blueprint: Blueprint, state: HostState) -> tuple[Instance, ...]:
    """Return the running servers of this host that would get a new configuration file.

    Beside Sentinels, a new guard counts as one: it has the name of the primary. So does the first file of a server
    that is about to be taken over.
    """
    files = {c.action.path for c in changes(blueprint, state).of(Stage.FILES) if isinstance(c.action, File)}
    if blueprint.guard in files and blueprint.instances != blueprint.servers:
        files |= {instance.config for instance in blueprint.servers}
    ours = (i for i in blueprint.servers if state.path(i.config).kind == "file")
    running = (*(i for i in ours if is_running(i, state, blueprint.manager)), *_old(blueprint, state))
    return tuple(i for i in running if i.config in files)


def _old(blueprint: Blueprint, state: HostState) -> tuple[Instance, ...]:
    return tuple(old.instance for old in old_servers(blueprint, state) if old.instance in blueprint.servers)


def password_refusals(
    host: HostSpec,
    blueprint: Blueprint,
    state: HostState,
    open_transport: OpenTransport,
    *,
    security: Security,
) -> tuple[ShardwrightError, ...]:
    """Return an error if a running server that would get a new file accepts no password of `cluster.yml`.

    Args:
        host: a host of the spec.
        blueprint: what the host needs.
        state: what was found on the host.
        open_transport: makes a transport that logs in with just this login. Only called if there is a server to ask.
        security: the passwords.
    """
    asked = servers_with_new_config(blueprint, state)
    if not asked:
        return ()
    main = open_transport(security.login)
    try:
        refusing = Rotation(security, main, open_transport).survey(instance.seat for instance in asked).refusing
    finally:
        main.close()
    return (refused(refusing, security, f"{subject(host)}: "),) if refusing else ()


def require_contact(running: Sequence[Seat], open_transport: Callable[[], Transport]) -> None:
    """Refuse new files if no running server can be asked about them. Silence on one host alone may be a hung server.

    Raises:
        ServersSilent: servers run on several hosts, and this machine reaches none of them.
    """
    if len({seat.host for seat in running}) < 2:
        return
    with closing(open_transport()) as transport:
        answers = transport.ask(dict.fromkeys(running, (("PING",),)), timeout=CONTACT_SECONDS).values()
    silences = [answer for answer in answers if isinstance(answer, Silence) and answer.reason in CUT_OFF]
    if len(silences) == len(running):
        first, number = silences[0], len(running)
        text = f"{number} servers run on their hosts, but none answers here; {first.seat} ({first.at}): {first.detail}"
        raise ServersSilent(text, number, number, hint=refusal_hint(silences, number))


def config_changes(visits: Iterable[HostInspection]) -> bool:
    """Return whether any running server or Sentinel would get a new configuration file."""
    seen = (inspection.seen for inspection in visits if inspection.seen is not None)
    return any(servers_with_new_config(*one) or _rewrites_sentinel(*one) for one in seen)


def _rewrites_sentinel(blueprint: Blueprint, state: HostState) -> bool:
    sentinels = (one for one in blueprint.instances if one not in blueprint.servers)
    running = {one.config for one in sentinels if is_running(one, state, blueprint.manager)}
    if not running:
        return False
    files = changes(blueprint, state).of(Stage.FILES)
    return any(isinstance(change.action, File) and change.action.path in running for change in files)


def consents_of_sentinels(session: Session, visits: Sequence[HostInspection]) -> list[ShardwrightError]:
    """If only Sentinels run, return the missing consent for their new files. Beside servers, a later stage asks."""
    if running_seats(visits, session.environment.servers) or not config_changes(visits):
        return []
    return check_sentinels(session)


def running_seats(visits: Iterable[HostInspection], servers: Servers) -> tuple[Seat, ...]:
    """Return the servers that run, according to their hosts. Includes all servers of hosts that were not looked at."""
    found: list[Seat] = []
    for inspection in visits:
        if inspection.seen is None:
            found += [n for n in (*servers.nodes, *servers.spares) if n.host == inspection.spec.name]
        else:
            blueprint, state = inspection.seen
            found += [i.seat for i in blueprint.servers if is_running(i, state, blueprint.manager)]
            found += [instance.seat for instance in _old(blueprint, state)]
    return tuple(found)
