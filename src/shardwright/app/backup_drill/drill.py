"""The use case `backup drill`: proves that a backup can be restored, in a throw-away cluster on this machine.

The keys take the way of a restore, and get its proof. But the cluster is emptied after each portion of them, so this
machine needs little more memory than the largest shard. `drill_fit` adds the checks for the real deployment.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from itertools import groupby
from pathlib import Path

from shardwright.adapters.clock import RealClock
from shardwright.adapters.scratch import ScratchDirectory
from shardwright.app.backup.chosen_set import chosen_set
from shardwright.app.backup.freshness import recorded_drill
from shardwright.app.backup.host_place import reachable
from shardwright.app.backup.loaded_sets import note_loaded
from shardwright.app.backup.local_engine import engine_of_program, local_engine, local_modules
from shardwright.app.backup.owner import owner_without_session
from shardwright.app.backup_drill.fit import RebuildForecast, forecast_rebuild
from shardwright.app.environment import Environment
from shardwright.app.health.proof import with_report
from shardwright.app.request import Request
from shardwright.app.restore.keys import key_copy, key_writers, load_functions, loaded
from shardwright.app.run import Outcome, run_stages
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import ask, read_functions
from shardwright.backups.control.restore_keys import failed
from shardwright.backups.control.restore_proof import (
    ServerWatch,
    differing_samples,
    missing_functions,
    missing_keys,
    require_none,
)
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_keys import Batch, read_batches
from shardwright.backups.control.snapshot_server import SEAT, SnapshotReader, available_memory
from shardwright.backups.control.throw_away_cluster import ADDRESS, reserved_ports, throw_away_servers
from shardwright.backups.restore_hazards import drill_hazards
from shardwright.members.run_context import RunContext
from shardwright.model.backup import BackupSet, RestoredKeys, ShardSnapshot
from shardwright.model.backup_place import Place
from shardwright.model.consent import missing_consent
from shardwright.model.option_words import for_command_line
from shardwright.model.progress import Progress
from shardwright.model.report import Finding, Severity
from shardwright.model.secret import Secret
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import count, duration
from shardwright.modes.cluster.control.observation.databases import DatabaseTransport
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.server.commands import FLUSH_ALL
from shardwright.spec.load import loads

SHARDS = 3
PORTION = 128 << 20
"""About how many bytes of keys the throw-away cluster holds at a time."""
_FOR_LASTING_SERVERS = ("host-loss-fatal", "version-insecure", "version-faulty")
"""Advice that would be about the throw-away cluster, but reads as if it were about the user's deployment."""
SPEC = """\
name: {name}
engine: {engine}
shards: {shards}
replicas: 0
spread: none
bus_offset: {shards}
hosts: [{{name: drill, address: {address}, connect: "@local", ports: [{ports}]}}]
security: {{password: {{env: PASSWORD}}}}
persistence: {{aof: false, save: []}}
"""


def drill_backup(environment: Environment, place: Place, request: Request, progress: Progress) -> Outcome:
    """Restore a backup into a throw-away cluster, verify that cluster, and write the run's record.

    The servers of `environment` are not contacted. For `place`, see `chosen_set`.

    Raises:
        ShardwrightError: there is no complete backup, or it can't be restored.
    """
    owner, place = owner_without_session(environment), reachable(place, environment)
    chosen = chosen_set(place, owner, request, progress, environment.decrypt)
    with recorded_drill(environment.spec, owner, place) as measured, chosen as (source, passed_over):
        backup = source.backup
        with local_engine(request.server) as program, _throw_away_cluster(program, environment) as made:

            def restore_and_verify(session: Session) -> None:
                hazards = tuple(drill_hazards(backup.shards, PORTION, available_memory()))
                if refusal := missing_consent(hazards, request.allow, "the drill"):
                    raise refusal
                rebuild = forecast_rebuild(replace(session, environment=environment), source)
                began = time.monotonic()
                with session.context() as context:
                    session.mode.deploy(context, extra_findings=(), saved_plan=None)
                    restored = _restore(session, context, source, program, rebuild)
                    measured.seconds, measured.keys = time.monotonic() - began, restored.keys
                    if not source.skipped and (warning := note_loaded(source.folder, backup)):
                        session.warn(warning)
                    text = f"{count(restored.keys, 'key')} of {backup.name}, made {backup.made}, were restored"
                    text += f" in {duration(measured.seconds)}{restored.remarks}; {rebuild}"
                    finding = Finding("restored", Severity.INFO, backup.cluster, text)
                    result = session.mode.verify(
                        context, extra_findings=(finding, *passed_over, *rebuild.findings, *_indexes(backup))
                    )
                    findings = tuple(one for one in result.report.findings if one.code not in _FOR_LASTING_SERVERS)
                    findings += tuple(session.announcements.findings)  # those of the forecast
                    session.proof = with_report(result, replace(result.report, findings=findings))

            session = Session(made, HostsPlatform(), request, progress, wording=for_command_line)
            outcome = run_stages(session, (restore_and_verify,))
        measured.report = outcome.report
    return outcome


def _indexes(backup: BackupSet) -> Iterator[Finding]:
    if backup.indexes.count:
        text = "the search indexes were loaded with the snapshots, but only the keys were copied and compared"
        yield Finding("not-restored", Severity.INFO, backup.cluster, text)


def _restore(
    session: Session, context: RunContext, source: SetReader, program: Path, rebuild: RebuildForecast
) -> RestoredKeys:
    transport = context.transport
    shards = session.mode.settled_shards(transport)
    watch = ServerWatch((shard.primary for shard in shards), transport)
    restored, functions = RestoredKeys(), dict[str, bytes]()
    for snapshot in source.backup.shards:
        with loaded(session, source, snapshot, program, context) as reader:
            rebuild.require_loadable(snapshot, reader)
            restored += _try_keys(session, context, snapshot, reader, shards, watch)
            functions |= read_functions(reader, SEAT)
    load_functions(shards, functions, transport)
    require_none(missing_functions(shards, functions, transport))
    for text in watch.losses():
        raise failed(text)
    return restored


def _try_keys(
    session: Session,
    context: RunContext,
    snapshot: ShardSnapshot,
    reader: SnapshotReader,
    shards: Sequence[ShardState],
    watch: ServerWatch,
) -> RestoredKeys:
    """Write, prove and delete each portion. All go to database 0: most engines have no other one in a cluster."""
    transport, copy = context.transport, key_copy(snapshot, context)
    for database, portion in _portions(snapshot, read_batches(reader)):
        with key_writers(session, shards, transport, replace=False) as writers:
            copy.write((replace(batch, database=0) for batch in portion), writers)
        require_none(differing_samples(writers, DatabaseTransport(reader, database), watch))
        require_none(missing_keys(writers, snapshot.most_expiring, watch, exact=True, marked=False))
        for shard in shards:
            ask(transport, shard.primary, FLUSH_ALL)
    return copy.result()


def _portions(snapshot: ShardSnapshot, batches: Iterator[Batch]) -> Iterator[tuple[int, Iterator[Batch]]]:
    """Split the batches of each database into parts of about `PORTION` bytes in memory."""
    average, total = snapshot.memory // max(1, snapshot.counts.keys), 0

    def place(batch: Batch) -> tuple[int, int]:
        nonlocal total
        total += max(average * len(batch.rows), batch.size)
        return batch.database, total // PORTION

    return ((database, portion) for (database, _), portion in groupby(batches, place))


@contextmanager
def _throw_away_cluster(program: Path, environment: Environment) -> Iterator[Environment]:
    """Provide the environment of new servers on this machine."""
    password = secrets.token_hex(32)
    engine = engine_of_program(program)
    product = engine[0] if engine is not None else "valkey"  # if it does not run, its start says why
    with reserved_ports(SHARDS) as ports, ScratchDirectory() as directory:
        named = ", ".join(map(str, ports))
        text = SPEC.format(name=environment.spec.name, engine=product, shards=SHARDS, address=ADDRESS, ports=named)
        spec = replace(loads(text, env={"PASSWORD": password})[0], modules=local_modules(environment.spec, program))
        with throw_away_servers(program, ports, Secret(password), directory, RealClock(), spec.modules):
            yield replace(environment, spec=spec, warnings=())
