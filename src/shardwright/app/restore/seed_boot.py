"""`SeedBoot`: a restore in which the servers of a new cluster on hosts load the snapshots themselves.

Each snapshot goes to one server, its seed. The seeds form a cluster with the slots of the backup, and an ordinary plan
gives it the shape of `cluster.yml`. Until the result is proved, marks on the hosts say that all data comes from this
restore. A run that finds them empties the servers and starts again, so there is only one way to the proof.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, islice

from shardwright.app.backup.data_access import note_keeper, unfinished_restore
from shardwright.app.environment import Environment
from shardwright.app.restore import keys as restore
from shardwright.app.session import Session
from shardwright.backups.backup_modules import module_obstacle
from shardwright.backups.control.ask_servers import ask, read_functions
from shardwright.backups.control.restore_keys import failed
from shardwright.backups.control.restore_proof import missing_functions
from shardwright.backups.control.seed_proof import SeedProof
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.restore_hazards import Room, memory_hazards
from shardwright.engines import Version, VersionRange
from shardwright.engines.upgrade_paths import blocked
from shardwright.errors import ShardwrightError
from shardwright.model.backup import RestoredKeys, ShardSnapshot
from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import size
from shardwright.modes.cluster.control import seeds as seeding
from shardwright.modes.cluster.mode import ClusterMode
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.replication.control.bandwidth import BandwidthLimit
from shardwright.modes.run_context import RunContext
from shardwright.platforms.hosts.control.seed_files import SeedFiles
from shardwright.server.commands import END_RESTORE, FLUSH_FUNCTIONS, begin_restore

_NOT_LOADED = ("data-damaged", "start-failed", "nodes-silent")
"""Codes of errors with which a server ends that can't load its snapshot."""


def obstacle(environment: Environment, source: SetReader, version: Version | VersionRange | None = None) -> str:
    """Return why a seed boot is impossible; empty if nothing is known. `version`: that of the servers, if known."""
    mode, backup = environment.mode, source.backup
    if environment.spec.kubernetes is not None:
        return "the servers run in pods"
    if not isinstance(mode, ClusterMode) or len(backup.shards) < 2:
        return "the backup or the target has only one shard"
    if source.skipped:
        return "damaged shards are left out"
    topology = mode.topology
    if len(backup.shards) > len(topology.nodes):
        return f"the backup has {len(backup.shards)} shards, and the cluster only {len(topology.nodes)} servers"
    if len(backup.shards) > len(topology.shards) and dict(topology.settings).get(seeding.MIN_REPLICAS, "0") != "0":
        return f"replicas would have to load snapshots too, but {seeding.MIN_REPLICAS} needs them as replicas"
    if why := module_obstacle(backup, environment.spec.modules, len(topology.shards)):
        return why
    wanted = version or VersionRange.parse(topology.versions)
    unreadable = blocked(backup.product, Version.parse(backup.version), topology.product, wanted)
    return unreadable.reason if unreadable else ""


def memory_obstacle(
    environment: Environment, snapshots: Sequence[ShardSnapshot], rooms: Mapping[Seat, Room], allowed: Collection[str]
) -> str:
    """Return which server lacks the memory for a seed boot; empty if none does. Ask `obstacle` first."""
    assert isinstance(environment.mode, ClusterMode)
    topology = environment.mode.topology
    for shards in seeding.layouts(topology, seeding.choose_seeds(topology, snapshots)):
        for hazard in memory_hazards(snapshots, shards, rooms, sys.maxsize, adds=False):
            if hazard.code not in allowed:
                return hazard.message
    return ""


def way(why: str) -> str:
    """Return how a backup is restored, in words. `why`: see `obstacle`."""
    return f"keys are copied one by one: {why}" if why else "the servers load the snapshots themselves"


@dataclass(frozen=True, slots=True)
class SeedBoot:
    """One seed boot. `form` deploys the cluster of `cluster.yml`, or raises an error. No client can log in yet."""

    session: Session
    context: RunContext
    source: SetReader
    files: SeedFiles
    form: Callable[[RunContext], object]

    @property
    def _topology(self) -> Topology:
        assert isinstance(self.session.mode, ClusterMode)
        return self.session.mode.topology

    def run(self) -> RestoredKeys | str:
        """Restore the backup and prove it, and return the counts. Or return why keys must be copied instead.

        Raises:
            ShardwrightError: a host or a server has failed, or the proof has. The next run starts again.
        """
        if not isinstance(self.session.mode, ClusterMode):
            return obstacle(self.session.environment, self.source)
        marked, nodes = self.files.look(), self._topology.nodes
        views = seeding.await_all(self._topology, self.context).views
        if used := [seat for seat in nodes if seat not in marked and not seeding.is_new(views[seat])]:
            if marked:
                self._leave()
            return f"{used[0]} is not a new server"
        self._empty()
        seeds = seeding.choose_seeds(self._topology, self.source.backup.shards)
        version = Version.parse(views[nodes[0]].version)
        why = obstacle(self.session.environment, self.source, version) or self._lacks_memory()
        if why:
            self.files.unmark(marked)
            return why
        self.context.progress(ProgressEvent(Moment.STARTED, "restore", way(why)))
        self.files.mark(nodes)
        result = self._boot(seeds)
        if isinstance(result, str):
            self._empty()
        self.files.unmark(nodes)
        if isinstance(result, RestoredKeys):
            self._end()
        return result

    def _end(self) -> None:
        """Delete the restore marker. It outlives the marks, so a run that is killed between them leaves its name."""
        shards = self.session.mode.settled_shards(self.context.transport)
        keeper = note_keeper(shards)
        ask(self.context.transport, keeper, END_RESTORE)
        saves = restore.snapshots_needed(self.session, [shard for shard in shards if shard.primary == keeper])
        restore.save(saves, self.source.backup, self.context)

    def _leave(self) -> None:
        """End a seed boot whose data must stay, because some marks are gone. Copying the keys completes and proves it."""
        transport = self.context.transport
        self.form(self.context)
        shards = self.session.mode.settled_shards(transport)
        if not unfinished_restore(shards, transport):
            ask(transport, note_keeper(shards), begin_restore(self.source.backup.name))
        self.files.unmark(self._topology.nodes)

    def _empty(self) -> None:
        views = seeding.await_all(self._topology, self.context).views
        used = [views[seat] for seat in self._topology.nodes if not seeding.is_new(views[seat])]
        seeding.reset(self._topology, used, self.context)
        for view in used:
            ask(self.context.transport, view.seat, FLUSH_FUNCTIONS)

    def _lacks_memory(self) -> str:
        rooms = restore.read_rooms(self.session, self._topology.nodes, self.context.transport)
        return memory_obstacle(self.session.environment, self.source.backup.shards, rooms, self.context.allowed)

    def _boot(self, seeds: Mapping[Seat, ShardSnapshot]) -> RestoredKeys | str:
        """Carry out the seed boot and prove it. Or return why it turned out to be impossible."""
        context, transport, backup = self.context, self.context.transport, self.source.backup
        proof = SeedProof(backup, self._topology.nodes, transport)
        loaded = [ShardState(one.shard, one.slots, 0, seat, ()) for seat, one in seeds.items()]
        if why := self._load(seeds):
            return why
        proof.watch.accept_restarts()
        if why := next(proof.faults(loaded), ""):
            return why
        functions = {name: code for seat in seeds for name, code in read_functions(transport, seat).items()}
        seeding.join_seeds(self._topology, seeds, context)
        proof.take_samples(seeds)
        try:  # no client notices that slots move
            self.form(replace(context, allowed=(*context.allowed, "moves-most-slots")))
        except ShardwrightError as error:
            if error.code != "target-lacks-memory":
                raise
            return error.message
        shards = self.session.mode.settled_shards(transport)
        ask(transport, note_keeper(shards), begin_restore(backup.name))
        restore.load_functions(shards, functions, transport)
        keys = proof.live_keys(shards) - 1  # without the marker
        restore.save(restore.snapshots_needed(self.session, shards), backup, context)
        faults = chain(proof.faults(shards, marked=True), missing_functions(shards, functions, transport))
        if first := list(islice(faults, 5)):
            raise failed(f"the restore is not complete: {'; '.join(first)}")
        return RestoredKeys(keys, expired=backup.keys - keys)

    def _load(self, seeds: Mapping[Seat, ShardSnapshot]) -> str:
        """Make the seeds load their snapshots. If one can't, or lacks disk space, return why; all are empty then."""
        limit = BandwidthLimit(self.context.clock, self.context.bytes_per_second)
        try:
            self.files.send(seeds, lambda seat: self._parts(seat, seeds[seat], limit))
        except ShardwrightError as error:
            if error.code != "disk-full":
                raise
            return error.message
        self.context.progress(ProgressEvent(Moment.STARTED, "load the snapshots"))
        try:
            self.files.restart(seeds, seeded=True)
            seeding.await_all(self._topology, self.context)
        except ShardwrightError as error:
            supervisor, silent = self.context.supervisor, seeding.silent(self._topology, self.context)
            if error.code not in _NOT_LOADED or not silent or not seeds.keys() >= set(silent):
                raise
            words = "; ".join(f"{seat}: {supervisor.last_words(seat)}" for seat in silent if supervisor)
            self.files.restart(seeds, seeded=False)
            return f"a server did not start with its snapshot ({words})"
        self.context.progress(ProgressEvent(Moment.FINISHED, "load the snapshots"))
        return ""

    def _parts(self, seat: Seat, snapshot: ShardSnapshot, limit: BandwidthLimit) -> Iterator[bytes]:
        """Yield a snapshot in parts, with progress and the bandwidth limit."""
        phase = f"send {snapshot.shard} to {seat} ({size(snapshot.size)})"
        self.context.progress(ProgressEvent(Moment.STARTED, phase))
        yield from limit.paced(self.source.parts(snapshot), phase, self.context.progress)
        self.context.progress(ProgressEvent(Moment.FINISHED, phase))
