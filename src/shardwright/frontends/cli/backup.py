"""`shardwright backup | restore`: backups of a cluster's data in a directory on this machine."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from shardwright.frontends.cli.backup_schedule import Scheduled, metrics, schedule
from shardwright.frontends.cli.command_run import environment_argument, exits_with_code, find_file, read_environment

if TYPE_CHECKING:
    from shardwright.app.session import Session
    from shardwright.model.progress import Progress

FOLDER = click.Path(file_okay=False, path_type=Path)
_server_option = click.option(
    "--server",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Server program on this machine that reads the snapshots. Default: the bundled Valkey.",
)


class _Backup(click.Group):
    """A group that also accepts an environment as its first word."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Turns `backup ENVIRONMENT --to DIR` into `backup create ENVIRONMENT --to DIR`."""
        if args and args[0] not in (*self.commands, "-h", "--help"):
            args = ["create", *args]
        return super().parse_args(ctx, args)


@contextmanager
def _progress() -> Iterator[Progress]:
    from shardwright.report import terminal

    with closing(terminal.progress_to(sys.stderr)) as progress:
        yield progress


@contextmanager
def _session(environment: str, *, restores: bool = False) -> Iterator[Session]:
    from shardwright.app.platforms import open_platform
    from shardwright.app.session import Session
    from shardwright.model.run import Command

    loaded = read_environment(find_file(environment))
    with open_platform(loaded, lock=True, restart=not restores, say=lambda text: click.echo(text, err=True)) as (
        there,
        platform,
    ):
        yield Session(there, platform, Command.RESTORE if restores else Command.BACKUP, progress=_progress)


@click.group(
    cls=_Backup,
    subcommand_metavar="ENVIRONMENT --to DIR | list | check | drill | delete | schedule | metrics",
    commands=[schedule, metrics],
)
def backup() -> None:
    """Back up a cluster to this machine; list, check and delete backups."""


@backup.command("create", cls=Scheduled)
@environment_argument
@click.option("--to", "directory", type=FOLDER, help="Directory of the backups. Default: backup.to in cluster.yml.")
@click.option("--dry", is_flag=True, help="Show which servers would be copied; change nothing.")
@click.option("--keep", metavar="N", type=click.IntRange(min=1), help="Then delete all but the newest N backups.")
@_server_option
@exits_with_code
def create(environment: str, directory: Path, dry: bool, keep: int | None, server: Path | None) -> None:
    """Copy a snapshot of every shard to a new folder in DIR. Clients can go on writing."""
    from shardwright.app.backup import back_up, plan_backup
    from shardwright.model.wording import count, size

    with _session(environment) as session:
        if dry:
            with session.context() as context:
                click.echo("\n".join(map(str, plan_backup(session, context.transport).steps)))
            return
        folder, made = back_up(session, directory, server, keep)
    click.echo(
        f"backed up {count(made.keys, 'key')} of {count(len(made.shards), 'shard')}, {size(made.size)}: {folder}"
    )


@backup.command("list")
@click.argument("directory", type=FOLDER)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@exits_with_code
def list_backups(directory: Path, as_json: bool) -> None:
    """List the backups in DIRECTORY, the newest last."""
    from shardwright.model.wording import count, size
    from shardwright.storage.control.backup_directory import list_sets

    found = list_sets(directory)
    if as_json:
        rows = [
            {"path": str(path), "complete": True, "made": s.made, "cluster": s.cluster, "keys": s.keys, "bytes": s.size}
            if s
            else {"path": str(path), "complete": False}
            for path, s in found
        ]
        click.echo(json.dumps({"backups": rows}, indent=2))
        return
    for path, s in found:
        told = f"{s.made}  {count(s.keys, 'key')}, {size(s.size)}" if s else "incomplete: it can't be restored"
        click.echo(f"{path}  {told}")


@backup.command("check")
@click.argument("folder", metavar="FOLDER", type=FOLDER)
@_server_option
@exits_with_code
def check(folder: Path, server: Path | None) -> None:
    """Load the backup in FOLDER into a throw-away server on this machine, and count its keys."""
    from shardwright.app.check_backup import check_backup
    from shardwright.model.wording import count

    with _progress() as progress:
        made = check_backup(folder, progress, server)
    click.echo(f"good: {count(len(made.shards), 'shard')}, {count(made.keys, 'key')}, made {made.made}")


@backup.command("drill", cls=Scheduled)
@environment_argument
@click.option(
    "--from", "place", metavar="DIR", type=FOLDER, help="Directory of backups, or one backup. Default: backup.to."
)
@click.option("--json", "as_json", is_flag=True, help="Print the report as JSON.")
@click.option("--reports", type=click.Path(file_okay=False, path_type=Path), default=Path("reports"), show_default=True)
@_server_option
@exits_with_code
def drill(environment: str, place: Path, as_json: bool, reports: Path, server: Path | None) -> None:
    """Restore the newest backup into a throw-away cluster on this machine, and verify it."""
    from shardwright.app.backup_drill import drill_backup
    from shardwright.app.session import Options
    from shardwright.frontends.cli.cluster import show

    loaded = read_environment(find_file(environment), passwords=False)
    show(drill_backup(loaded, place, Options(reports=reports), _progress, server), reports, as_json=as_json)


@backup.command("delete")
@click.argument("folder", metavar="FOLDER", type=click.Path(file_okay=False, path_type=Path, resolve_path=True))
@exits_with_code
def delete(folder: Path) -> None:
    """Delete the backup in FOLDER, but never the newest good one of a cluster. No backup may be running there."""
    from shardwright.storage.control.backup_directory import delete_set, require_newer_set

    require_newer_set(folder)
    delete_set(folder)
    click.echo(f"deleted {folder}")


@click.command()
@environment_argument
@click.option("--from", "folder", metavar="FOLDER", type=FOLDER, required=True, help="Folder of one backup.")
@click.option("--shard", metavar="NAME", help="Write only the keys of this shard that the cluster lacks.")
@click.option("--dry", is_flag=True, help="Show what would be written; change nothing.")
@_server_option
@exits_with_code
def restore(environment: str, folder: Path, shard: str | None, dry: bool, server: Path | None) -> None:
    """Write a backup into an empty cluster. Deploy the cluster first, and let clients in afterwards.

    With --shard, the cluster may have other data, and clients may go on. Keys that exist stay as they are. Keys that were
    deleted after the backup come back.
    """
    from shardwright.app.restore import plan_restore, restore_shard
    from shardwright.app.restore import restore as restoring
    from shardwright.model.wording import count

    if shard is not None and dry:
        raise click.UsageError("--dry shows a restore of all shards: leave out --shard")
    with _session(environment, restores=True) as session:
        if shard is not None:
            step = restore_shard(session, folder, shard, server)
            click.echo(f"restored {shard}: {count(step.keys, 'key')}. The cluster kept those that it still had")
            return
        if dry:
            with session.context() as context:
                click.echo("\n".join(map(str, plan_restore(session, folder, context.transport).steps)))
            return
        done = restoring(session, folder, server)
    click.echo(f"restored {count(done.backup.keys, 'key')} of {done.backup.name} to {count(len(done.owners), 'shard')}")
