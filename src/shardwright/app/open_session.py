"""`open_session`: reaches the hosts or pods as far as a verb's row asks for. It imports only that way to them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial

from shardwright.app.environment import Environment
from shardwright.app.front_end import FrontEnd
from shardwright.app.member_identity import ask_servers, commonest, identified, needs_identity
from shardwright.app.request import Request
from shardwright.app.session import NewSession, Session
from shardwright.app.verbs import Lock, Login, Verb, verb_of
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.progress import ProgressEvent
from shardwright.model.run import Command
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.platforms.platform import Platform
from shardwright.spec.model import Transport


@contextmanager
def open_session(environment: Environment, request: Request, front_end: FrontEnd) -> Iterator[Session]:
    """Provide the session of a request, with its platform, until the run is over.

    Raises:
        ShardwrightError: the platform can't be reached, or the certificates would not work.
    """
    request = _with_implied_consents(environment, request)
    verb, new_session = verb_of(request), partial(session_of, request, front_end)
    if verb.login is Login.OFFLINE:
        yield new_session(environment, HostsPlatform())
        return
    previews = request.dry
    environment = _with_ca(environment, request, makes_ca=verb.installs and not previews)
    lock = verb.lock is not Lock.NEVER and not previews
    has_connections = verb.login is Login.IF_GIVEN and front_end.connections is not None
    if environment.spec.kubernetes is not None:
        from shardwright.app.kubernetes.site import open_pods

        with open_pods(environment, request, front_end, new_session, lock=lock) as pods:
            pods.session.installed = pods if verb.login is not Login.NEVER else None
            yield pods.session
    elif verb.login is Login.REQUIRED or has_connections:
        from shardwright.app.hosts.site import open_hosts

        with open_hosts(environment, front_end, new_session, lock=lock) as hosts:
            hosts.session.installed = hosts
            yield hosts.session
    elif lock or verb.supervises or verb.checks_hosts or environment.spec.transport is Transport.SSH:
        from shardwright.app.hosts.hosts_over_ssh import servers_platform

        environment = _with_identity(_with_memory(environment, verb, new_session, logs_in=True), request, new_session)
        with servers_platform(
            environment,
            lock=lock,
            restart=verb.supervises,
            checks_hosts=verb.checks_hosts,
            say=front_end.warn,
            progress=front_end.progress,
            down=lambda: session.down,
        ) as platform:
            session: Session = new_session(environment, platform)
            yield session
    else:
        environment = _with_identity(_with_memory(environment, verb, new_session, logs_in=False), request, new_session)
        yield new_session(environment, HostsPlatform())


def _with_identity(environment: Environment, request: Request, new_session: NewSession) -> Environment:
    """The environment with the identity that most of its servers use, for a run that reads no files."""
    spec, connect = environment.spec, None
    if not needs_identity(spec, request.command):
        return environment
    with ExitStack() as opened:
        if spec.transport is Transport.SSH:
            from shardwright.app.hosts.hosts_over_ssh import open_connections, through_hosts

            connect = through_hosts(spec, opened.enter_context(open_connections(spec.hosts)))
        session = new_session(environment, HostsPlatform(connect=connect))
        return identified(session, commonest(ask_servers(session, spec.hosts)))


def _with_memory(environment: Environment, verb: Verb, new_session: NewSession, *, logs_in: bool) -> Environment:
    """The environment with the bytes of a share of memory, for a run that has no site to measure them."""
    spec = environment.spec
    if not spec.memory_share or not verb.compares_settings:
        return environment
    from shardwright.app.hosts.hosts_over_ssh import open_connections, through_hosts
    from shardwright.app.hosts.memory_share import measured_by_servers, measured_on_hosts
    from shardwright.platforms.hosts.control.host_shell import HostShell
    from shardwright.platforms.hosts.control.unreachable_hosts import OneLoginTry

    with open_connections(spec.hosts) as connections:
        logins = OneLoginTry(connections)
        if logs_in:
            environment = measured_on_hosts(environment, spec.hosts, HostShell(logins))
        return measured_by_servers(new_session(environment, HostsPlatform(connect=through_hosts(spec, logins))))


def _with_implied_consents(environment: Environment, request: Request) -> Request:
    """Pods without claims never come back with data. So a deploy loses nothing when it gives up their identities."""
    pods = environment.spec.kubernetes
    forms_cluster = request.command in (Command.DEPLOY, Command.PLAN, Command.APPLY) and request.from_backup is None
    if pods is None or not pods.empty_dir or pods.adopt or not forms_cluster:
        return request
    return replace(request, allow=(*request.allow, HazardKind.LOSES_SHARD, HazardKind.LEAVES_OTHER_CLUSTER))


def _with_ca(environment: Environment, request: Request, *, makes_ca: bool) -> Environment:
    """The environment, with the consents for its CA. A preview refuses what the run would refuse.

    Raises:
        PlanError: ``hazard-not-allowed``.
    """
    if environment.spec.tls is None:
        return environment
    if verb_of(request).installs and environment.spec.kubernetes is None:  # pods may have their CA in a Secret
        from shardwright.adapters.certificate_files import require_ca_consent  # slow to import, and rarely needed

        require_ca_consent(environment.spec, request.allow)
    return replace(environment, allowed=request.allow, makes_ca=makes_ca)


def session_of(request: Request, front_end: FrontEnd, environment: Environment, platform: Platform) -> Session:
    """The session of a request on this platform. It speaks in the words of the front end."""

    def progress(event: ProgressEvent) -> None:
        front_end.progress(replace(event, detail=session.worded(event.detail)))

    session = Session(
        environment,
        platform,
        request,
        progress,
        warn=lambda text: front_end.warn(session.worded(text)),
        wording=front_end.wording,
        records=front_end.records and not request.dry,
    )
    return session
