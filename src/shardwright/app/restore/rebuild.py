"""The stages of a rebuild: a deploy to hosts that have lost everything, with the data of a backup.

First, it forms the cluster with a password that no client has, and restores the backup: see `app.restore.filling`.
Only when the data is complete, an ordinary deploy lets clients in. If the run is killed, the hosts show where it was:
see `server.restore_access`. After its end, see `app.restore.earlier_rebuild`.
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain

from shardwright.app.data_safety.empty_start import WITHOUT_DATA
from shardwright.app.data_safety.unfinished_restore import accepts, closed
from shardwright.app.deploy.plan import preview, preview_places
from shardwright.app.deploy.stages import Deploy
from shardwright.app.environment import Environment
from shardwright.app.restore.clocks import require_host_clocks
from shardwright.app.restore.earlier_rebuild import passed_over
from shardwright.app.restore.filling import SECONDS, fill
from shardwright.app.restore.keys import require_room
from shardwright.app.restore.lost_export import give_up_lost_export
from shardwright.app.restore.planned_servers import Hosts, known_hosts, planned_rooms, planned_shards, planned_targets
from shardwright.app.restore.preflight import require_copyable, require_fit
from shardwright.app.restore.seed_boot import NO_FILES, memory_obstacle, obstacle, way
from shardwright.app.restore.seed_transfer import likely_readers, route
from shardwright.app.restore.seeds import seeds_of, spares_by_disk
from shardwright.app.restore.source import check_deferred, expiry_notes, open_backup
from shardwright.app.session import Session
from shardwright.app.site import KeepsDisks
from shardwright.backups.control.set_reader import SetReader
from shardwright.errors import ObservationError, PlanError, choices
from shardwright.members.replication.control.survey import stopped_servers
from shardwright.members.replication.survey import NO_SERVER
from shardwright.model.consent import ConsentError, missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.plan import Hazard, SetAside
from shardwright.model.progress import reporting
from shardwright.model.servers import staying_servers
from shardwright.model.wording import count
from shardwright.platforms.seed_files import SeedFiles
from shardwright.server import restore_access


def rebuild(session: Session) -> None:
    """Restore the backup while clients are kept out, and then let them in. See `require_possible` for its checks."""
    source = open_source(session)
    session.take_lock()
    rebuild_from(session, source)


def rebuild_from(session: Session, source: SetReader) -> None:
    """The part of `rebuild` that needs the lock."""
    deploy = _Rebuild(session, wanted=session.environment, source=source)
    give_up_lost_export(session, lambda: deploy.require_possible({}))  # the hosts can't be inspected before
    restoring = closed(session.environment)
    session.look()
    deploy.mount_data(restoring)
    damaged = damaged_files(session)
    if damaged or _only_sentinels_run(session):
        deploy.require_possible(known_hosts(session.site))
        check_deferred(deploy.source, deploy.source.backup.shards, session.progress)
        give_up(session, damaged)
    if finding := passed_over(session, deploy.source):
        # An earlier rebuild has ended. Clients may have written since.
        session.found += (finding,)
        Deploy(session).install_and_prove()
        return
    session.site.use(restoring)
    deploy.restore()
    session.steps.close()
    session.site.use(deploy.opening)
    deploy.install_and_prove()


def preview_rebuild(session: Session) -> None:
    """The preview of `rebuild`. It ends before the plan for the servers, which do not run yet."""
    source, finding = open_source(session), None
    deploy = _Rebuild(session, wanted=session.environment, source=source)
    restoring = closed(session.environment)
    with suppress(ObservationError):  # the preview says which hosts it can't look at
        session.look()
        damaged = damaged_files(session)
        if damaged or _only_sentinels_run(session):
            way_in = deploy.require_possible(known_hosts(session.site))
            restore = f"restore {source.folder}: {source.backup}; {way_in}"
            session.notes += [f"would {step}" for step in (*damaged, restore)]
            session.pending.append(restore)
            return
        finding = passed_over(session, source)
    if finding is not None:
        session.notes.append(f"would restore nothing: {finding.message}")
        preview(Deploy(session))
        return
    session.site.use(restoring)
    text = f"would restore {source.folder}: {source.backup}"
    if preview_places(session) and _needs_backup(session):
        text += f"; {deploy.require_possible(known_hosts(session.site))}"
    session.notes += (text, *expiry_notes(source.backup.expiring))
    if isinstance(session.site, KeepsDisks) and session.site.awaits_mounts():
        session.notes.append("The storage is not mounted yet. If it has data, the run restores nothing.")


def preview_without_backup(session: Session) -> None:
    """A preview whose backup is not there yet. It finds the refusals that do not depend on it."""
    session.site.use(closed(session.environment))
    if preview_places(session):
        _needs_backup(session)


def open_source(session: Session) -> SetReader:
    """Open the backup. `require_possible` compares the checksums, except those that hosts will compare.

    Nothing is gained by that for pods, or servers on this machine. And if the run may give up an export, the backup must be
    known to be whole before that.
    """
    hosts = session.environment.spec.server_hosts
    remote = bool(hosts) and all(host.connect != "@local" for host in hosts)
    return open_backup(session, defer=remote and not session.request.remount)


@dataclass(kw_only=True)
class _Rebuild(Deploy):
    """A deploy to servers whose data comes from a backup. Any copies that they have are from an unfinished restore.

    Attributes:
        wanted: the environment as `cluster.yml` describes it. That of the session has other passwords.
        source: the backup set.
        is_checked: whether `require_possible` has passed before the mounts. Its trial loads take long.
    """

    wanted: Environment
    source: SetReader
    is_checked: bool = False

    def mount_data(self, restoring: Environment) -> None:
        """Storage outlasts its hosts, so mount it before the run decides that they have no data."""
        site = self.session.site
        if not isinstance(site, KeepsDisks) or not site.awaits_mounts() or any(site.data()):
            return
        site.use(restoring)
        self.inspect()
        self.require_possible(known_hosts(site))
        self.is_checked = True
        site.mount()
        site.use(self.wanted)

    def restore(self) -> None:
        """Start the servers and restore the backup, unless an earlier run has done all of that."""
        session = self.session
        self.inspect()
        if not _needs_backup(session):
            return
        # Members may use the new password already. One that started from a closed file again would refuse them.
        if not self._has_let_clients_in():
            if not self.is_checked:
                self.require_possible(known_hosts(session.site))
            if self._discard_unloaded_snapshots():
                self.inspect()
            self.prepare()
        fill(session, self.wanted, self.source)

    def require_possible(self, hosts: Hosts) -> str:
        """Refuse a backup that the new servers could not take. Changes nothing. Return how it would be restored.

        Raises:
            ShardwrightError: ``backup-damaged``; see `require_fit`, `require_room` and `require_copyable`.
        """
        session, wanted, source, snapshots = self.session, self.wanted, self.source, self.source.backup.shards
        targets, rooms = planned_targets(wanted, hosts), planned_rooms(wanted, hosts)
        files = session.site.seed_files()
        why = obstacle(wanted, source, targets[0].versions) if files else NO_FILES
        why = why or memory_obstacle(wanted, snapshots, rooms, session.request.allow)
        transfer = self._check_snapshots(None if why else files)
        require_fit(session, source, snapshots, targets)
        seeds = seeds_of(wanted, session.request.primary)
        require_host_clocks(session, source, chain(*seeds.layouts({} if why else seeds.choose(snapshots))), hosts)
        if why:
            # A seed boot is impossible, so the keys must pass through this machine.
            require_room(session, snapshots, planned_shards(wanted), rooms)
            require_copyable(session, source, snapshots, targets)
        return f"{way(why)}; {transfer}" if transfer else way(why)

    def _check_snapshots(self, files: SeedFiles | None) -> str:
        """Check the snapshots that this machine will read anyway. Return which way those of a seed boot would go."""
        session, source, snapshots = self.session, self.source, self.source.backup.shards
        if files is None:
            check_deferred(source, snapshots, session.progress)
            return ""
        seeds = seeds_of(self.wanted, session.request.primary).choose(snapshots)
        readers = likely_readers(source, files, seeds)
        check_deferred(source, (seeds[seat] for seat in seeds if seat not in readers), session.progress)
        return route(source, files, seeds, readers, done=False)

    @property
    def opening(self) -> Environment:
        """The environment for the deploy that lets clients in again."""
        spec = self.wanted.spec
        return replace(self.wanted, spec=replace(spec, security=restore_access.opening(spec.security, spec.name)))

    @property
    def rescues(self) -> bool:
        return False

    @property
    def restores(self) -> bool:
        return True

    def survey(self) -> None:
        """No copy is worth a survey."""

    def _has_let_clients_in(self) -> bool:
        """Whether an interrupted run has given a server on a host the password of `cluster.yml`."""
        session, spec = self.session, self.wanted.spec
        if not session.environment.declares_addresses:  # the servers must exist before they can be asked
            return False
        _, unfinished = session.site.data()
        if not unfinished:
            return False
        with session.context() as context:
            return accepts(context.transport, session.mode.servers.nodes, spec.security.login, SECONDS)

    def _discard_unloaded_snapshots(self) -> bool:
        """Empty the seeds that an earlier run has left down, so that they can start. Return whether there were any."""
        _, unfinished = self.session.site.data()
        files = self.session.site.seed_files() if unfinished else None
        return files is not None and files.discard_unloaded()


def _needs_backup(session: Session) -> bool:
    """Return whether the backup is still to be restored. Refuse places that have data of their own.

    Raises:
        PlanError: ``restore-not-empty``.
    """
    found, unfinished = session.site.data()
    if not found or unfinished:
        return True
    with session.context() as context:
        seats = (*session.mode.servers.nodes, *session.mode.client_seats)
        if accepts(context.transport, seats, context.security.login, SECONDS):
            # An earlier run has restored everything, and was interrupted while it let clients in.
            return False
    name = session.environment.spec.name
    source = shlex.quote(str(session.request.from_backup))
    lacking = f"shardwright restore {ENVIRONMENT} --from {source} --keys '*'"
    text = f"{name} exists already: {found}"
    if isinstance(session.site, KeepsDisks) and not session.site.is_configured():
        # The data has outlasted a reinstall or a removal, and only running servers can take keys.
        text = f"the storage still has data of {name}, so nothing is restored: {found}"
        lacking = f"{DEPLOY_LINE}  and then  {lacking}"
    hint = choices(
        f"keep it as it is:  {DEPLOY_LINE}",
        f"add the keys that it lacks, while clients work:  {lacking}",
        destroys="delete it with all its data, so that this command can rebuild it:  "
        f"shardwright remove {ENVIRONMENT} --data delete_data={name}",
    )
    raise PlanError("restore-not-empty", text, hint=hint)


def damaged_files(session: Session) -> tuple[SetAside, ...]:
    """The steps that empty the hosts, if no server runs and all data files are damaged or gone. Look at the hosts first.

    Raises:
        PlanError: ``hazard-not-allowed``.
    """
    found, unfinished = session.site.data()
    # If the platform keeps starting damaged servers, it is a deploy that moves their files aside.
    if not found or unfinished or session.environment.spec.platform.keeps_starting:
        return ()
    servers = session.environment.servers
    seats = staying_servers(servers)
    # A server that ends again and again may have counted as running at the last look, so ask the ports now.
    with session.context() as context:
        silences = stopped_servers(seats, context.transport).values()
    if sum(silence.reason in NO_SERVER for silence in silences) < len(servers.nodes):
        return ()
    disks = session.site.disks(seats)
    if any(seat not in disks for seat in seats):
        return ()
    spares = spares_by_disk(disks)
    disks = {seat: disk for seat, disk in disks.items() if seat not in spares}
    if any(disk.unknown or (disk.position and not disk.damage) for disk in disks.values()):
        return ()
    damages = {seat: disk.damage for seat, disk in disks.items() if disk.damage}
    hazards = []
    for seat, damage in damages.items():
        text = (
            f"{seat} has damaged files ({damage}). They are moved into its directory aside/, "
            "and the writes since the backup are lost"
        )
        hazards.append(Hazard(HazardKind.LOSES_SHARD, seat.name, text))
    if refusal := missing_consent(hazards, session.request.allow, "the restore"):
        assert isinstance(refusal, ConsentError)
        # Without `into`, this consent is refused.
        hint = f"if that is what you want: --data into=new --data allow={HazardKind.LOSES_SHARD}"
        raise refusal.offering_restore(hint)
    steps = [SetAside(seat, f"they are damaged ({damage}), and given up") for seat, damage in damages.items()]
    steps += [SetAside(seat, WITHOUT_DATA) for seat, disk in disks.items() if disk.nodes and not disk.damage]
    if steps:
        steps += [SetAside(seat, "they are those of a spare of the old cluster") for seat in spares]
    return tuple(steps)


def _only_sentinels_run(session: Session) -> bool:
    """Whether Sentinels or sidecars have outlasted all servers and their data. Look at the hosts first."""
    if session.environment.spec.platform.keeps_starting or any(session.site.data()):
        return False
    power = session.site.power()
    running = power.running()
    return bool(running) and not any(map(power.is_server, running))


def give_up(session: Session, steps: tuple[SetAside, ...]) -> None:
    """Carry out these steps, and stop what still runs: Sentinels must start with the password of the restore."""
    power = session.site.power()
    if not steps:
        with reporting(session.progress, "stop what has outlasted the servers") as progress:
            power.stop(power.running(), progress)
        return
    with reporting(session.progress, "move old files aside", count(len(steps), "server")) as progress:
        session.steps.add(*steps)
        power.stop(power.running(), progress)
        session.site.set_aside([step.node for step in steps], with_identity=True)
