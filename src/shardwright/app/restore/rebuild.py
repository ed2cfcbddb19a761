"""The use case `rebuild`: a deploy to hosts that have lost everything, with the data of a backup.

First, it forms the cluster with a password that no client has, and restores the backup: by `app.restore.seed_boot` if
it can, otherwise by `app.restore.keys`. Only when the data is complete, an ordinary deploy lets clients in. If the run is
killed, the hosts show where it was: see `server.restore_access`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from shardwright.app.backup.data_access import unfinished_restore
from shardwright.app.environment import Environment
from shardwright.app.restore.keys import omissions, open_backup, plan_restore, write_backup
from shardwright.app.restore.seed_boot import SeedBoot, obstacle, way
from shardwright.app.session import Options, Session
from shardwright.backups.control.ask_servers import read_loads
from shardwright.backups.control.backup_directory import find_set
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
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.seed_files import SeedFiles
from shardwright.platforms.hosts.state.data_directories import instances_with_data
from shardwright.ports import Transport
from shardwright.server import restore_access
from shardwright.server.accounts import hash_of
from shardwright.server.replies import text_of

CONSENT = "serves-partial-data"
"""Allows a restore into a cluster that clients can log in to."""
SECONDS = 10.0


@dataclass
class Rebuild:
    """One rebuild.

    Attributes:
        environment: the environment as `cluster.yml` describes it.
        source: the backup set.
        complete: whether the data is restored, so that clients may be let in.
        steps: the steps on the cluster so far, in the words of plans.
        findings: for the report.
    """

    environment: Environment
    source: SetReader
    complete: bool = False
    steps: tuple[str, ...] = ()
    findings: tuple[Finding, ...] = ()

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


def prepare(environment: Environment, place: Path, options: Options) -> Rebuild:
    """Choose the backup and check its files. Contacts no host.

    Args:
        environment: the environment of the hosts.
        place: see `find_set`.
        options: the options of the run.

    Raises:
        ShardwrightError: there is no complete backup, or see `open_set`.
    """
    return Rebuild(environment, open_backup(find_set(place, environment.spec.name), options))


def is_complete(session: Session, inspections: Collection[HostInspection]) -> bool:
    """Return whether an earlier run has restored everything, and was interrupted while it let clients in.

    Raises:
        PlanError: ``restore-not-empty``: the hosts have data of their own.
    """
    seen = [inspection.seen for inspection in inspections if inspection.seen is not None]
    full = [instance for blueprint, state in seen for instance in instances_with_data(blueprint, state)]
    if full and not any(state.restoring for _, state in seen):
        require_opening(session, f"{count(len(full), 'server')} run or have data, such as {full[0].name}")
    return bool(full)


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


def fill(session: Session, rebuild: Rebuild, files: SeedFiles | None = None) -> None:
    """Form the cluster without clients, and restore the backup into it, unless an earlier run has completed that.

    The run must hold the cluster's lock. `files` are those of the hosts; None for pods.

    Raises:
        ShardwrightError: the cluster can't be formed, or the restore failed. Clients stay out.
    """
    spec, backup = rebuild.environment.spec, rebuild.source.backup
    text = "an earlier run has restored the data"
    with session.progress() as progress, session.context(progress) as context:
        session.find_servers(progress)
        opened = _accepts(context.transport, session.mode.servers.nodes, spec.security.login)  # clients may write
        if not opened and _restore(session, context, rebuild, files):
            text = f"{count(backup.keys, 'key')} of {backup.name} are restored; writes after {backup.made} are missing"
    rebuild.findings = (Finding("restored", Severity.INFO, spec.name, text), *omissions(rebuild.source, spec))
    rebuild.complete = True


def _restore(session: Session, context: RunContext, rebuild: Rebuild, files: SeedFiles | None) -> bool:
    """Restore by a seed boot, or else copy the keys. Return False if an earlier run has restored everything."""
    source, form = rebuild.source, partial(_form, session)
    why = SeedBoot(session, context, source, files, form).run() if files else obstacle(rebuild.environment, source)
    copied: Iterable[object] = ()
    if why:
        form(context)
        if is_restored(session, context.transport):
            rebuild.steps = context.record.words
            return False
        context.progress(ProgressEvent(Moment.STARTED, "restore", way(why)))
        plan = plan_restore(session, source.backup, context.transport, closed=True)
        write_backup(session, context, source, plan, session.options.server)
        copied = plan.steps
    rebuild.steps = (*context.record.words, *map(str, copied))
    context.progress(ProgressEvent(Moment.FINISHED, "restore"))
    return True


def _form(session: Session, context: RunContext) -> None:
    formed = session.mode.deploy(context, extra_findings=(), saved_plan=None)
    faults = (f for f in formed.report.findings if f.severity is Severity.ERROR)
    if fault := next((f for f in faults if f.code != "functions-differ"), None):  # a killed restore leaves that
        hint = fault.hint or f"see its state: shardwright status {ENVIRONMENT}"
        raise ApplyError("restore-not-formed", f"the cluster is not healthy: {fault.message}", hint=hint)
