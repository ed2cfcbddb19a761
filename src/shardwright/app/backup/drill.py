"""The use case `backup drill`: proves that a backup can be restored, in a throw-away cluster on this machine."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from shardwright.adapters.clock import RealClock
from shardwright.app.backup.local_engine import local_engine, product_of_program
from shardwright.app.backup.recovery import recorded_drill
from shardwright.app.environment import Environment
from shardwright.app.request import Request
from shardwright.app.restore.keys import open_backup, restore
from shardwright.app.run import Outcome, run_stages
from shardwright.app.session import Session
from shardwright.backups.control.backup_directory import find_set, newer_torn_set
from shardwright.backups.control.throw_away_cluster import ADDRESS, free_ports, throw_away_servers
from shardwright.backups.retention import torn_finding
from shardwright.model.backup import BackupSet
from shardwright.model.progress import Progress
from shardwright.model.report import Finding, Severity
from shardwright.model.secret import Secret
from shardwright.model.wording import count, duration
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.spec.load import loads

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


def drill_backup(environment: Environment, place: Path, request: Request, progress: Progress) -> Outcome:
    """Restore a backup into a throw-away cluster, verify that cluster, and write the run's record.

    The servers of `environment` are not contacted. For `place`, see `find_set`.

    Raises:
        ShardwrightError: there is no complete backup, or it can't be restored.
    """
    with recorded_drill(environment.spec, place) as measured:
        source = open_backup(find_set(place, environment.spec.name), request)
        backup = source.backup
        torn = newer_torn_set(place, source.folder, environment.spec.name)
        passed_over = [torn_finding(torn, backup)] if torn else []
        with local_engine(request.server) as program, _throw_away_cluster(program, backup, environment) as made:

            def restore_and_verify(session: Session) -> None:
                began = time.monotonic()
                with session.context() as context:
                    session.mode.deploy(context, extra_findings=(), saved_plan=None)
                    restore(session, source, program)
                    measured.seconds, measured.keys = time.monotonic() - began, backup.keys
                    took = duration(measured.seconds)
                    text = f"{count(backup.keys, 'key')} of {backup.name}, made {backup.made}, were restored in {took}"
                    restored = Finding("restored", Severity.INFO, backup.cluster, text)
                    session.proof = session.mode.verify(context, extra_findings=(restored, *passed_over))

            outcome = run_stages(Session(made, HostsPlatform(), request, progress), (restore_and_verify,))
        measured.report = outcome.report
    return outcome


@contextmanager
def _throw_away_cluster(program: Path, backup: BackupSet, environment: Environment) -> Iterator[Environment]:
    """Provide the environment of new servers on this machine: one for each shard of the backup, and at least three."""
    password, ports = secrets.token_hex(32), free_ports(max(3, len(backup.shards)))
    databases = max(shard.databases for shard in backup.shards)
    named = ", ".join(map(str, ports))
    text = SPEC.format(
        name=environment.spec.name, engine=product_of_program(program), shards=len(ports), address=ADDRESS, ports=named
    )
    spec, _ = loads(text, env={"PASSWORD": password})
    with (
        TemporaryDirectory(prefix="shardwright-") as directory,
        throw_away_servers(program, ports, Secret(password), Path(directory), RealClock(), databases),
    ):
        yield replace(environment, spec=spec, warnings=())
