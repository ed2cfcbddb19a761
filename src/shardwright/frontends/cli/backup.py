"""`shardwright backup | restore`: backups of a cluster's data in a directory on this machine."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from shardwright.errors import ShardwrightError
from shardwright.frontends.cli.backup_schedule import Scheduled, metrics, schedule
from shardwright.frontends.cli.command_run import environment_argument, exits_with_code, find_file, read_environment

if TYPE_CHECKING:
    from shardwright.app.session import Options, Session
    from shardwright.model.progress import Progress

FOLDER = click.Path(file_okay=False, path_type=Path)
FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
_identity_option = click.option("--identity", type=FILE, help="Private key that decrypts the backup.")
_signers_option = click.option("--signers", type=FILE, help="Refuse a backup that none of these ssh keys has signed.")
_bandwidth_option = click.option("--bandwidth", metavar="SIZE", help="Bytes per second, such as 50mb.")
_server_option = click.option(
    "--server",
    type=FILE,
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
def _session(environment: str, options: Options, *, restores: bool = False) -> Iterator[Session]:
    from shardwright.app.platforms import open_platform
    from shardwright.app.session import Session
    from shardwright.model.option_words import for_apply
    from shardwright.model.run import Command

    loaded = read_environment(find_file(environment))
    with open_platform(loaded, lock=True, restart=True, say=lambda text: click.echo(text, err=True)) as (
        there,
        platform,
    ):
        try:
            yield Session(there, platform, Command.RESTORE if restores else Command.BACKUP, options, _progress)
        except ShardwrightError as error:
            error.reword(for_apply)
            raise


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
@click.option("--resume", is_flag=True, help="Complete the last backup, if it was interrupted.")
@click.option("--recipients", type=FILE, help="Encrypt with age for the public keys in this file.")
@click.option("--signing-key", type=FILE, help="Sign the manifest with this private ssh key.")
@click.option("--group", metavar="NAME", default="", help="Let this group read the backup.")
@click.option("--copy-to", metavar="PLACE", default="", help="Then copy it to restic:REPOSITORY or rclone:REMOTE:PATH.")
@click.option("--via", metavar="HOST", default="", help="This host makes the copy. PLACE may be its backup directory.")
@_bandwidth_option
@_server_option
@exits_with_code
def create(environment: str, dry: bool, bandwidth: str | None, **wanted: Any) -> None:
    """Copy a snapshot of every shard to a new folder in DIR. Clients can go on writing."""
    from shardwright.app.backup.create import BackupOptions, back_up, plan_backup
    from shardwright.app.run_options import read_bandwidth
    from shardwright.app.session import Options

    with _session(environment, Options(bytes_per_second=read_bandwidth(bandwidth) if bandwidth else None)) as session:
        if dry:
            with session.context() as context:
                session.find_servers(context.progress)
                click.echo("\n".join(map(str, plan_backup(session, context.transport).steps)))
            return
        folder, made = back_up(session, BackupOptions(**wanted))
    click.echo(f"backed up {made}: {folder}")


@backup.command("list")
@click.argument("directory", type=FOLDER)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@exits_with_code
def list_backups(directory: Path, as_json: bool) -> None:
    """List the backups in DIRECTORY, the newest last."""
    from shardwright.backups.control.backup_directory import list_sets
    from shardwright.model.wording import count, size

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
    if not found:
        click.echo(
            f"{directory} has no backups; make one: shardwright backup create ENVIRONMENT --to {directory}", err=True
        )
    for path, s in found:
        told = f"{s.made}  {count(s.keys, 'key')}, {size(s.size)}" if s else "incomplete: it can't be restored"
        click.echo(f"{path}  {told}")


@backup.command("check")
@click.argument("folder", metavar="FOLDER", type=FOLDER)
@_server_option
@_identity_option
@_signers_option
@exits_with_code
def check(folder: Path, server: Path | None, identity: Path | None, signers: Path | None) -> None:
    """Load the backup in FOLDER into a throw-away server on this machine, and count its keys."""
    from shardwright.app.backup.check import check_backup
    from shardwright.backups.control.set_reader import open_set
    from shardwright.model.wording import count

    source = open_set(folder, identity, signers)
    with _progress() as progress:
        check_backup(source, progress, server)
    made = source.backup
    click.echo(f"good: {count(len(made.shards), 'shard')}, {count(made.keys, 'key')}, made {made.made}")


@backup.command("drill", cls=Scheduled)
@environment_argument
@click.option(
    "--from", "place", metavar="DIR", type=FOLDER, help="Directory of backups, or one backup. Default: backup.to."
)
@click.option("--json", "as_json", is_flag=True, help="Print the report as JSON.")
@click.option("--reports", type=click.Path(file_okay=False, path_type=Path), default=Path("reports"), show_default=True)
@_server_option
@_identity_option
@_signers_option
@exits_with_code
def drill(environment: str, place: Path, as_json: bool, reports: Path, server: Path | None, **keys: Any) -> None:
    """Restore the newest backup into a throw-away cluster on this machine, and verify it."""
    from shardwright.app.backup.drill import drill_backup
    from shardwright.app.session import Options
    from shardwright.frontends.cli.cluster import show

    loaded = read_environment(find_file(environment), passwords=False)
    show(drill_backup(loaded, place, Options(reports=reports, **keys), _progress, server), reports, as_json=as_json)


@backup.command("delete")
@click.argument("folder", metavar="FOLDER", type=click.Path(file_okay=False, path_type=Path, resolve_path=True))
@exits_with_code
def delete(folder: Path) -> None:
    """Delete the backup in FOLDER, but never the newest good one of a cluster. No backup may be running there."""
    from shardwright.backups.control.backup_directory import delete_set, require_newer_set

    require_newer_set(folder)
    delete_set(folder)
    click.echo(f"deleted {folder}")


@click.command()
@environment_argument
@click.option("--from", "place", metavar="DIR", type=FOLDER, required=True, help="Directory of backups, or one backup.")
@click.option("--shard", metavar="NAME", help="Write only the keys of this shard that the running cluster lacks.")
@click.option("--allow", multiple=True, metavar="HAZARD", help="Allow this hazard. May be repeated.")
@click.option("--data", multiple=True, metavar="NAME=VALUE", help="An option of the deploy. May be repeated.")
@click.option("--dry", is_flag=True, help="Show what would be written; change nothing.")
@_bandwidth_option
@_server_option
@_identity_option
@_signers_option
@exits_with_code
def restore(environment: str, place: Path, shard: str | None, allow: tuple[str, ...], dry: bool, **more: Any) -> None:
    """Deploy a new cluster with the data of a backup. Clients can't log in before all data is there.

    With --shard or --allow serves-partial-data, write into a cluster that runs. Clients see the keys arrive.
    With --allow loses-shard, restore only lost shards. With --allow adopts-mount, repair stale NFS mounts first.
    """
    from shardwright.app.pyinfra_data_options import read_options
    from shardwright.app.restore.rebuild import CONSENT
    from shardwright.app.session import Options
    from shardwright.frontends.cli.hosts import deploy
    from shardwright.model.wording import duration

    given = dict(word.partition("=")[::2] for word in more.pop("data"))
    allowed = ",".join(filter(None, (*allow, given.get("allow"))))
    given |= {name: str(value) for name, value in {"from_backup": place, "allow": allowed, **more}.items() if value}
    options = read_options(Options(), given)
    began = time.monotonic()
    deploys = shard is None and CONSENT not in options.allow
    if "loses-shard" in options.allow and not deploys:
        raise click.UsageError(f"--allow loses-shard finds the lost shards itself: leave out --shard and {CONSENT}")
    if deploys:
        if "adopts-mount" in options.allow and not dry:
            _remount(environment, place, options)
        data = [f"{name}={value}" for name, value in given.items()]
        click.get_current_context().invoke(deploy, environment=environment, dry=dry, limits=(), data=data)
        return
    if shard is not None and dry:
        raise click.UsageError("--dry shows a restore of all shards: leave out --shard")
    with _session(environment, options, restores=True) as session:
        said = _restore_running(session, place, shard, more["server"], dry=dry)
    click.echo(said if dry else f"{said} ({duration(time.monotonic() - began)})")


def _remount(environment: str, place: Path, options: Options) -> None:
    """Runs the command that gives up a lost export, if the backup can replace it."""
    from shardwright.app.restore.keys import open_backup
    from shardwright.backups.control.backup_directory import find_set

    open_backup(find_set(place, read_environment(find_file(environment)).spec.name), options)
    words = ["storage", "remount", environment, *(f"--allow={name}" for name in options.allow)]
    if code := subprocess.call([sys.executable, "-P", "-m", "shardwright.frontends.cli", *words]):
        click.echo("nothing was restored; fix that, then run the same restore again", err=True)
        sys.exit(code)


def _restore_running(session: Session, place: Path, shard: str | None, server: Path | None, *, dry: bool) -> str:
    """Restores into a cluster that runs, and returns the result as text."""
    from shardwright.app.restore import keys as restoring
    from shardwright.backups.control.backup_directory import find_set
    from shardwright.model.wording import count

    source = restoring.open_backup(find_set(place, session.environment.spec.name), session.options)
    if shard is not None:
        step = restoring.restore_shard(session, source, shard, server)
        return f"restored {shard} of {source.backup.name}: {count(step.keys, 'key')}"
    for finding in restoring.omissions(source, session.environment.spec):
        session.warn(finding.message)
    if dry:
        with session.context() as context:
            session.find_servers(context.progress)
            return "\n".join(map(str, restoring.plan_restore(session, source.backup, context.transport).steps))
    done = restoring.restore(session, source, server)
    return f"restored {count(done.backup.keys, 'key')} of {done.backup.name} to {count(len(done.targets), 'shard')}"
