"""The stages of `restore --into lost-shards`: a deploy that first brings lost shards back with the keys of a backup.

The other shards keep their data. `app.restore.lost_keys` has the restore itself.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from shardwright.app.data_safety.empty_start import WITHOUT_DATA, shards_without_files
from shardwright.app.data_safety.recovery import survey
from shardwright.app.data_safety.recovery_steps import carry_out
from shardwright.app.deploy.plan import preview_places
from shardwright.app.deploy.server_plan import awaits_servers
from shardwright.app.deploy.stages import Deploy
from shardwright.app.executor import execute
from shardwright.app.restore.keys import require_room
from shardwright.app.restore.lost_export import give_up_lost_export
from shardwright.app.restore.lost_keys import LostKeys, snapshots_for
from shardwright.app.restore.planned_servers import known_hosts, planned_rooms, planned_targets
from shardwright.app.restore.preflight import require_consent, require_copyable, require_fit, require_format
from shardwright.app.restore.source import open_backup
from shardwright.app.session import Session
from shardwright.backups.control.set_reader import SetReader
from shardwright.errors import ObservationError, PlanError
from shardwright.members.replication.recovery_phases import MoveAside
from shardwright.members.run_context import RunContext
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, SetAside
from shardwright.model.report import Finding
from shardwright.model.shard_state import ShardState
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.mode import ClusterMode


def restore_lost_shards(session: Session) -> None:
    """Install and start the new servers, fill them, and deploy the rest. The backup is checked first."""
    source = _checked_backup(session)
    session.take_lock()
    give_up_lost_export(session)
    LostShardsDeploy(session, source=source).install_and_prove()


def preview_lost_shards(session: Session) -> None:
    """The preview of `restore_lost_shards`. It has the steps of the restore only if the new servers run already."""
    source = _checked_backup(session)
    session.notes.append(f"would restore the lost shards from {source.folder}, made {source.backup.made}")
    if not preview_places(session):
        return
    try:
        _require_possible(session, source)
        with session.context() as context:
            execute(session, LostKeys(session, context, source))
    except ObservationError as error:
        if not awaits_servers(session, error):
            raise
    session.notes.append("Then a deploy does the rest, such as adding replicas.")


def preview_without_backup(session: Session) -> None:
    """A preview whose backup is not there yet. It finds the refusals that do not depend on it."""
    preview_places(session)


@dataclass(kw_only=True)
class LostShardsDeploy(Deploy):
    """A deploy that fills the shards without any copy from `source`."""

    source: SetReader

    @property
    def restores(self) -> bool:
        """See `Deploy.restores`."""
        return True

    def inspect(self) -> None:
        """Also refuse a backup that the new servers could not take."""
        super().inspect()
        with suppress(ObservationError):  # pods are missing; they are asked when they run
            _require_possible(self.session, self.source)

    def prepare_site(self, before_start: Callable[[], object]) -> None:
        """Only shards without any member count as lost. With their node lists, these would serve their slots empty."""

        def forsake_emptied_shards() -> None:
            before_start()
            if self.session.environment.spec.platform.keeps_starting or not self.session.site.needs_survey():
                return
            shards = shards_without_files(survey(self.session))
            seats = [member.seat for shard in shards for member in shard.members if member.seat is not None]
            steps = tuple(SetAside(seat, WITHOUT_DATA) for seat in seats)
            if steps:
                carry_out(self.session, MoveAside(steps, frozenset(seats)))

        super().prepare_site(forsake_emptied_shards)

    def deploy_servers(self, context: RunContext, findings: Sequence[Finding]) -> None:
        """Restore the lost shards first, unless the platform may still have their data."""
        if refusal := self.session.platform.unreached_data():
            raise refusal
        job = LostKeys(self.session, context, self.source)
        execute(self.session, job)
        allowed = {*context.allowed} - {HazardKind.LOSES_SHARD}  # else a shard that is lost now would be served empty
        super().deploy_servers(replace(context, allowed=allowed), (*findings, *job.findings))


def _checked_backup(session: Session) -> SetReader:
    spec = session.environment.spec
    if not spec.mode.sharded:
        text = f"{'with Sentinels' if spec.sentinel else 'with one server'}, there is only one shard"
        raise PlanError("option-refused", text, hint="leave out lost-shards and loses-shard")
    text = "the lost shards come back without the writes since the backup"
    require_consent(session, [Hazard(HazardKind.LOSES_SHARD, spec.name, text)])
    source = open_backup(session)
    require_format(source, source.backup.shards, planned_targets(session.environment, {}))
    return source


def _require_possible(session: Session, source: SetReader) -> None:
    """Refuse a backup that the servers which do not run yet could not take. Those that run are asked later.

    Raises:
        ShardwrightError: see `require_fit`, `require_room` and `require_copyable`.
    """
    session.find_servers()
    assert isinstance(session.mode, ClusterMode)
    topology = session.mode.topology
    with session.context() as context:
        state = read_state(topology, context.transport)
    followed = {node.primary_id for node in state.nodes.values()}
    lost = [owner.slots for owner in state.strangers if owner.slots and owner.id not in followed]
    missing = [seat for seat in topology.nodes if seat not in state.nodes]
    shards = [ShardState("", slots, 0, seat, ()) for slots, seat in zip(lost, missing, strict=False)]
    if snapshots := snapshots_for(source, shards):
        hosts = known_hosts(session.site)
        targets = planned_targets(session.environment, hosts)
        require_fit(session, source, snapshots, targets)
        require_room(session, snapshots, shards, planned_rooms(session.environment, hosts))
        require_copyable(session, source, snapshots, targets)
