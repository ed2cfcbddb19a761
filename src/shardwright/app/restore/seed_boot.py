"""`SeedBoot`: a restore in which the servers of a new deployment load the snapshots themselves.

Each snapshot goes to one server, its seed. In a cluster, the seeds meet with the slots of the backup; otherwise, the only
seed is the primary. An ordinary plan then gives them the shape of `cluster.yml`. Until the result is proved, marks on the
disks say that all data comes from this restore. A run that finds them empties the servers and starts again, so there is
only one way to the proof.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, islice

from shardwright.app.backup.data_access import note_keeper, unfinished_restore
from shardwright.app.environment import Environment
from shardwright.app.restore import keys as restore
from shardwright.app.restore.clocks import require_server_clocks
from shardwright.app.restore.earlier_rebuild import begun_record, new_record, read_record, write_record
from shardwright.app.restore.preflight import warn_of_listpacks
from shardwright.app.restore.seed_transfer import SeedTransfer, route
from shardwright.app.restore.seeds import Seeds, Snapshots, seeds_of
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import ask, read_functions, read_loads
from shardwright.backups.control.restore_keys import failed
from shardwright.backups.control.restore_proof import missing_functions
from shardwright.backups.control.seed_proof import SeedProof
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_trial import read_engine
from shardwright.backups.restore_hazards import Room, memory_hazards
from shardwright.engines import Version, VersionRange
from shardwright.engines.upgrade_paths import blocked
from shardwright.errors import ShardwrightError
from shardwright.members.run_context import RunContext
from shardwright.model.backup import RestoredKeys, ShardSnapshot
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.progress import reporting
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.platforms.seed_files import SeedFiles
from shardwright.server.commands import END_RESTORE, begin_restore

NO_FILES = "this user may not run commands in the pods (pods/exec)"
"""The obstacle if a site has no `SeedFiles`."""
_NOT_LOADED = ("data-damaged", "start-failed", "nodes-silent")
"""Codes of errors with which a server ends that can't load its snapshot."""


def obstacle(environment: Environment, source: SetReader, version: Version | VersionRange | None = None) -> str:
    """Return why a seed boot is impossible; empty if nothing is known. `version`: that of the servers, if known."""
    if source.skipped:
        return "damaged shards are left out"
    seeds, backup = seeds_of(environment), source.backup
    if why := seeds.obstacle(backup):
        return why
    topology = seeds.topology
    wanted = version or VersionRange.parse(topology.versions)
    unreadable = blocked(backup.product, Version.parse(backup.version), topology.product, wanted)
    return unreadable.reason if unreadable else ""


def memory_obstacle(
    environment: Environment, snapshots: Sequence[ShardSnapshot], rooms: Mapping[Seat, Room], allowed: Collection[str]
) -> str:
    """Return which server lacks the memory for a seed boot; empty if none does. Ask `obstacle` first."""
    seeds = seeds_of(environment)
    for shards in seeds.layouts(seeds.choose(snapshots)):
        for hazard in memory_hazards(snapshots, shards, rooms, sys.maxsize, environment.servers.settings, adds=False):
            if hazard.code not in allowed:
                return hazard.message
    return ""


def way(why: str) -> str:
    """Return how a backup is restored, in words. `why`: see `obstacle`."""
    return f"keys are copied one by one: {why}" if why else "the servers load the snapshots themselves"


@dataclass(frozen=True, slots=True)
class SeedBoot:
    """One seed boot. `form` deploys what `cluster.yml` describes, or raises an error. No client can log in yet."""

    session: Session
    context: RunContext
    source: SetReader
    files: SeedFiles
    form: Callable[[RunContext], object]

    @property
    def _seeds(self) -> Seeds:
        return seeds_of(self.session.environment, self.session.request.primary)

    @property
    def _nodes(self) -> tuple[Seat, ...]:
        return self.session.mode.servers.nodes

    def run(self) -> RestoredKeys | str:
        """Restore the backup and prove it, and return the counts. Or return why keys must be copied instead.

        Raises:
            ShardwrightError: a host or a server has failed, or the proof has. The next run starts again.
        """
        seeds, files, nodes, context = self._seeds, self.files, self._nodes, self.context
        marked = files.look()
        if used := [seat for seat in seeds.used(context) if seat not in marked]:
            return self._continue(marked) or f"{used[0]} is not a new server"
        if marked:
            seeds.empty(marked, files, context)
        product, version = read_engine(context.transport, nodes[0])
        warn_of_listpacks(self.session, self.source.backup, (product, version))  # the plan may not have known it
        why = obstacle(self.session.environment, self.source, version) or self._lacks_memory()
        if why:
            files.unmark(marked)
            return why
        layouts = seeds.layouts(seeds.choose(self.source.backup.shards))
        require_server_clocks(self.session, self.source, chain(*layouts), context.transport, copies=False)
        with reporting(context.progress, "restore", way("")) as phase:
            files.mark(nodes, begun_record(self.source.backup).to_json())
            seeds.empty(nodes, files, context)  # servers without data may have roles from an earlier run
            result = self._boot(seeds.choose(self.source.backup.shards))
            if isinstance(result, str):
                seeds.empty(nodes, files, context)
                files.unmark(nodes)
                phase.ended = True  # the caller starts it again, and copies the keys
                return result
            write_record(self.session, new_record(self.source.backup))
            files.unmark(nodes)
            self._end()
        return result

    def _end(self) -> None:
        """Delete the restore marker. It outlives the marks, so a run that is killed between them leaves its name."""
        shards = self.session.mode.settled_shards(self.context.transport)
        keeper = note_keeper(shards)
        ask(self.context.transport, keeper, END_RESTORE)
        saves = restore.snapshots_needed(self.session, [shard for shard in shards if shard.primary == keeper])
        restore.save(saves, self.source.backup, self.context)

    def _continue(self, marked: Collection[Seat]) -> RestoredKeys | None:
        """End a seed boot whose data must stay, because marks are gone. Return the counts if its data is complete.

        It is if an earlier run has proved it, and no keys were lost since. Otherwise, copying the keys completes it.
        """
        transport, backup, record = self.context.transport, self.source.backup, read_record(self.session)
        proved = record is not None and record.covers(backup)
        if not marked and not proved:
            return None
        self.form(self.context)
        shards = self.session.mode.settled_shards(transport)
        begun = unfinished_restore(shards, transport)
        if marked and not begun:
            ask(transport, note_keeper(shards), begin_restore(backup.name))
        self.files.unmark(self._nodes)  # also single marks, whose other half is gone
        if not proved or begun != backup.name:
            return None
        proof, loads = self._proof(), read_loads(transport, (shard.primary for shard in shards))
        if any(proof.faults(shards, marked=True)):
            return None
        if backup.expiring and not all(load.keys for load in loads.values()):  # no count shows the loss of these keys
            return None
        keys = proof.live_keys(shards) - 1  # without the marker
        self._end()
        return RestoredKeys(keys, expired=max(0, backup.keys - keys))

    def _proof(self) -> SeedProof:
        sharded = self.session.environment.spec.mode.sharded
        return SeedProof(self.source.backup, self.session.mode.servers, self.context.transport, sharded=sharded)

    def _lacks_memory(self) -> str:
        rooms = restore.read_rooms(self.session, self._nodes, self.context.transport)
        return memory_obstacle(self.session.environment, self.source.backup.shards, rooms, self.context.allowed)

    def _boot(self, seeds: Snapshots) -> RestoredKeys | str:
        """Carry out the seed boot and prove it. Or return why it turned out to be impossible."""
        context, transport, backup = self.context, self.context.transport, self.source.backup
        proof = self._proof()
        loaded = [ShardState(one.shard, one.slots, 0, seat, ()) for seat, one in seeds.items()]
        transfer = SeedTransfer(context, self.source, self.files, seeds)
        if why := self._load(transfer):
            return why
        proof.watch.accept_restarts()
        proof.replace_estimates(seeds)
        if why := next(proof.faults(loaded), ""):
            return why
        functions = {name: code for seat in seeds for name, code in read_functions(transport, seat).items()}
        self._seeds.join(seeds, context)
        proof.take_samples(seeds)
        try:  # no client notices that slots move, and the memory was checked before
            self.form(replace(context, allowed=(*context.allowed, HazardKind.MOVES_MOST_SLOTS, HazardKind.EVICTS_KEYS)))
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
        text = route(self.source, self.files, seeds, transfer.readers, done=True)
        self.session.found += (Finding("restored", Severity.INFO, self.session.environment.spec.name, text),)
        evicted = proof.watch.evicted().total()
        expired = max(0, proof.keys - keys - evicted)
        return RestoredKeys(proof.keys - expired, expired=expired, evicted=evicted)

    def _load(self, transfer: SeedTransfer) -> str:
        """Make the seeds load their snapshots. If one can't, or lacks disk space, return why; all answer then."""
        seeds = transfer.seeds
        try:
            transfer.run()
        except ShardwrightError as error:
            if error.code != "disk-full":
                raise
            return error.message
        self.session.found += tuple(transfer.warnings())
        try:
            with reporting(self.context.progress, "load the snapshots"):
                self.files.restart(seeds, seeded=True)
                self._seeds.await_all(self.context)
                failures = self.files.keep_loaded(seeds)
        except ShardwrightError as error:
            supervisor, silent = self.context.supervisor, self._seeds.silent(self.context)
            if error.code not in _NOT_LOADED or not silent or not seeds.keys() >= set(silent):
                raise
            failures = {seat: supervisor.last_words(seat) if supervisor else "" for seat in silent}
            self.files.restart(seeds, seeded=False)
        words = "; ".join(f"{seat}: {last_words}" for seat, last_words in failures.items())
        return f"a server did not start with its snapshot ({words})" if failures else ""
