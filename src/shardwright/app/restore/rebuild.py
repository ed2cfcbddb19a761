"""The use case `rebuild`: a deploy to hosts that have lost everything, with the data of a backup.

First, it forms the cluster with a password that no client has, and restores the backup: by `app.restore.seed_boot` if
it can, otherwise by `app.restore.keys`. Only when the data is complete, an ordinary deploy lets clients in. If the run is
killed, the hosts show where it was: see `server.restore_access`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import partial

from shardwright.app.backup.data_access import unfinished_restore
from shardwright.app.environment import Environment
from shardwright.app.restore.keys import omissions, plan_restore, write_backup
from shardwright.app.restore.seed_boot import SeedBoot, obstacle, way
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import read_loads
from shardwright.backups.control.set_reader import SetReader
from shardwright.errors import ApplyError, PlanError
from shardwright.model.auth_state import DEFAULT
from shardwright.model.login import Login
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.model.wording import count
from shardwright.modes.run_context import RunContext
from shardwright.platforms.hosts.control.seed_files import SeedFiles
from shardwright.ports import Transport
from shardwright.server import restore_access
from shardwright.server.accounts import hash_of
from shardwright.server.replies import text_of

SECONDS = 10.0


@dataclass
class Rebuild:
    """One rebuild.

    Attributes:
        environment: the environment as `cluster.yml` describes it.
        source: the backup set.
        complete: whether the data is restored, so that clients may be let in.
        copied: the steps that have copied keys, in the words of plans.
    """

    environment: Environment
    source: SetReader
    complete: bool = False
    copied: tuple[str, ...] = ()

    @property
    def closed(self) -> Environment:
        """The environment during the restore, while clients can't log in."""
        spec = self.environment.spec
        return replace(self.environment, spec=replace(spec, security=restore_access.closed(spec.security, spec.name)))

    @property
    def way(self) -> str:
        """How the backup will be restored, as far as that is known before the servers run."""
        return way(obstacle(self.environment, self.source))

    @property
    def opening(self) -> Environment:
        """The environment for the deploy that lets clients in again."""
        spec = self.environment.spec
        return replace(self.environment, spec=replace(spec, security=restore_access.opening(spec.security, spec.name)))


def require_no_data(session: Session, rebuild: Rebuild) -> None:
    """Refuse places that have data of their own. Notes it if an earlier run has restored everything.

    That run was interrupted while it let clients in.

    Raises:
        PlanError: ``restore-not-empty``.
    """
    found, unfinished = session.site.data(session)
    if found and not unfinished:
        require_opening(session, found)
        rebuild.complete = True


def require_opening(session: Session, found: str) -> None:
    """Refuse an existing deployment, described by `found`, unless it still has the temporary restore password.

    Raises:
        PlanError: ``restore-not-empty``.
    """
    with session.context() as context:
        seats = (*session.mode.servers.nodes, *session.mode.client_seats)
        if _accepts(context.transport, seats, context.security.login):
            return
    name = session.environment.spec.name
    hint = (
        f"to keep it as it is: shardwright deploy {ENVIRONMENT}  To delete it first: shardwright remove {ENVIRONMENT} "
        f"--data confirm_data={name}  To write into it while clients can log in: shardwright restore {ENVIRONMENT} "
        "--from DIRECTORY --allow serves-partial-data"
    )
    raise PlanError("restore-not-empty", f"{name} exists already: {found}", hint=hint)


def _accepts(transport: Transport, seats: Iterable[Seat], login: Login | None) -> bool:
    """Return whether one of the servers lists this password. A login would not show it: open servers accept any."""
    assert login is not None
    answers = transport.ask(dict.fromkeys(seats, (("ACL", "LIST"),)), timeout=SECONDS).values()
    lists = (answer[0] for answer in answers if not isinstance(answer, Silence))
    lines = (text_of(line).split() for listed in lists if isinstance(listed, list) for line in listed)
    return any(words[1] == (login.user or DEFAULT) and f"#{hash_of(login.password)}" in words for words in lines)


def is_restored(session: Session, transport: Transport) -> bool:
    """Return whether every shard has keys, and no restore into the cluster was interrupted.

    A shard without keys may have lost them in a crash, and with them the restore marker.
    """
    shards = session.mode.settled_shards(transport)
    if unfinished_restore(shards, transport):
        return False
    loads = read_loads(transport, (shard.primary for shard in shards))
    return all(load.keys for load in loads.values())


def fill(session: Session, rebuild: Rebuild) -> None:
    """Form the cluster without clients, and restore the backup into it, unless an earlier run has completed that.

    The run must hold the cluster's lock, and the servers must run.

    Raises:
        ShardwrightError: the cluster can't be formed, or the restore failed. Clients stay out.
    """
    spec, backup = rebuild.environment.spec, rebuild.source.backup
    text = "an earlier run has restored the data"
    session.find_servers()
    with session.context() as context:
        opened = _accepts(context.transport, session.mode.servers.nodes, spec.security.login)  # clients may write
        if not opened and _restore(session, context, rebuild, session.site.seed_files(session)):
            text = f"{count(backup.keys, 'key')} of {backup.name} are restored; writes after {backup.made} are missing"
    session.found += (Finding("restored", Severity.INFO, spec.name, text), *omissions(rebuild.source, spec))
    rebuild.complete = True


def _restore(session: Session, context: RunContext, rebuild: Rebuild, files: SeedFiles | None) -> bool:
    """Restore by a seed boot, or else copy the keys. Return False if an earlier run has restored everything."""
    source, form = rebuild.source, partial(_form, session)
    why = SeedBoot(session, context, source, files, form).run() if files else obstacle(rebuild.environment, source)
    copied: Iterable[object] = ()
    if why:
        form(context)
        if is_restored(session, context.transport):
            return False
        context.progress(ProgressEvent(Moment.STARTED, "restore", way(why)))
        plan = plan_restore(session, source.backup, context.transport, closed=True)
        write_backup(session, context, source, plan, session.request.server)
        copied = plan.steps
    rebuild.copied = tuple(map(str, copied))
    context.progress(ProgressEvent(Moment.FINISHED, "restore"))
    return True


def _form(session: Session, context: RunContext) -> None:
    formed = session.mode.deploy(context, extra_findings=(), saved_plan=None)
    faults = (f for f in formed.report.findings if f.severity is Severity.ERROR)
    if fault := next((f for f in faults if f.code != "functions-differ"), None):  # a killed restore leaves that
        hint = fault.hint or f"see its state: shardwright status {ENVIRONMENT}"
        raise ApplyError("restore-not-formed", f"the cluster is not healthy: {fault.message}", hint=hint)
