"""`shardwright backup | restore`: backups of a cluster's data, on this machine, on the hosts, or in a remote."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from shardwright.app.options.parse_request import parse_request
from shardwright.app.request import Into
from shardwright.app.verbs import VERBS
from shardwright.errors import PlanError
from shardwright.frontends.cli.backup_schedule import Scheduled, metrics, schedule
from shardwright.frontends.cli.command_list import CommandGroup
from shardwright.frontends.cli.command_run import (
    environment_argument,
    exits_with_code,
    is_for_ansible,
    load_environment,
    read_environment,
)
from shardwright.frontends.cli.requests import data_flag, dry_flag, flags, given_options, json_flag, run_here, show
from shardwright.model.backup_place import Place, is_on_hosts, is_remote, read_remote, require_directory
from shardwright.model.run import Command
from shardwright.report.output import echo, echo_json

if TYPE_CHECKING:
    from shardwright.backups.retention import ListedSet
    from shardwright.model.backup import BackupSet
    from shardwright.model.progress import Progress


class _Place(click.Path):
    """A directory, or a `Remote`."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Keeps the address of a remote as it was typed."""
        try:
            if isinstance(value, str):
                if is_remote(value):
                    return read_remote(value)
                require_directory(value)
        except PlanError as error:
            self.fail(str(error), param, ctx)
        return super().convert(value, param, ctx)


FOLDER = _Place(file_okay=False, readable=False, path_type=Path)
FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
_identity_option = click.option("--identity", type=FILE, help="Private key that decrypts the backup.")
_signers_option = click.option("--signers", type=FILE, help="Refuse a backup that none of these ssh keys has signed.")
_server_option = click.option(
    "--server",
    type=FILE,
    help="Server program on this machine that reads the snapshots. Default: the bundled Valkey.",
)


class _Backup(CommandGroup):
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


def _reachable(place: Place, environment: str | None) -> Place:
    """Only a place on the hosts needs the environment, which says where they are."""
    if not is_on_hosts(place):
        return place
    from shardwright.app.backup.host_place import reachable

    return reachable(place, read_environment(environment, passwords=False))


@click.group(
    cls=_Backup,
    subcommand_metavar="ENVIRONMENT --to DIR | list | check | drill | delete | schedule | metrics",
    commands=[schedule, metrics],
)
def backup() -> None:
    """Back up a cluster to this machine; list, check and delete backups."""


@backup.command("create", cls=Scheduled)
@environment_argument
@click.option(
    "--to",
    type=FOLDER,
    help="Directory, hosts:/PATH, restic:REPOSITORY or rclone:REMOTE:PATH. Default: backup.to in cluster.yml.",
)
@dry_flag
@flags(Command.BACKUP, without=("to", "reports"))
@exits_with_code
def create(environment: str | None, dry: bool, **options: Any) -> None:
    """Back up all shards; --keep deletes old backups. Each backup is a new folder. Clients can go on writing."""
    request = parse_request(Command.BACKUP, given_options(options), dry=dry)
    loaded = read_environment(environment)
    show(run_here(loaded, request, records=False), loaded, request)


@backup.command("list")
@click.argument("directory", type=FOLDER, required=False)
@environment_argument
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@exits_with_code
def list_backups(directory: Place | None, environment: str | None, as_json: bool) -> None:
    """List backups, the newest last. Give a DIRECTORY, restic:REPOSITORY or rclone:REMOTE:PATH.

    For hosts:/PATH, also give the ENVIRONMENT of these hosts. With an Ansible inventory, the default is backup.to.
    """
    from shardwright.backups.control.store import open_store

    if directory is None:
        if not is_for_ansible(environment):
            raise click.UsageError("Missing argument 'DIRECTORY'.")
        from shardwright.app.backup.schedule import schedule_of

        directory = schedule_of(load_environment(environment, passwords=False)).place
    # Of each set, only its row is kept. Those that can't be restored come first.
    row: Callable[[ListedSet], object] = _row if as_json else _line
    broken: list[object] = []
    usable: list[object] = []
    for listed in open_store(_reachable(directory, environment)).newest_first():
        (broken if listed.backup is None else usable).append(row(listed))
    rows = [*reversed(broken), *reversed(usable)]
    if as_json:
        echo_json({"backups": rows})
        return
    if not rows:
        echo(f"{directory} has no backups; make one: shardwright backup create ENVIRONMENT --to {directory}", err=True)
    for line in rows:
        echo(str(line))


def _line(listed: ListedSet) -> str:
    owner = f"  of {listed.owner}" if listed.owner else ""
    return f"{listed.folder}  {_summary(listed)}{owner}"


def _row(listed: ListedSet) -> dict[str, object]:
    fields = _fields(listed.folder, listed.backup)
    return fields | {"fault": listed.fault} if listed.fault else fields


def _fields(folder: object, backup: BackupSet | None) -> dict[str, object]:
    """A row of JSON. A partial backup is not complete, so that no script takes it for the newest one."""
    from shardwright.backups.manifest import owner_fields

    path = str(folder)
    if backup is None:
        return {"path": path, "complete": False}
    lack = {"partial": True, "missing_shards": backup.missing_shards} if backup.partial else {}
    contents = {"made": backup.made, "cluster": backup.cluster, "keys": backup.keys, "bytes": backup.size}
    contents["deployment"] = owner_fields(backup.owner) if backup.owner else None
    return {"path": path, "complete": not backup.partial, "checked": backup.checked.value, **contents, **lack}


def _summary(listed: ListedSet) -> str:
    from shardwright.backups.retention import lack_of
    from shardwright.model.wording import count, size

    if (backup := listed.backup) is None:
        return "incomplete: it can't be restored" + (f" ({listed.fault})" if listed.fault else "")
    text = f"{backup.made}  {count(backup.keys, 'key')}, {size(backup.size)}{backup.check_remark}"
    return f"{text}  partial: {lack_of(backup)}" if backup.partial else text


@backup.command("check")
@click.argument("folder", metavar="FOLDER", type=FOLDER)
@environment_argument
@_server_option
@click.option(
    "--module", "modules", metavar="FILE", multiple=True, help="Module on this machine that keys need. May be repeated."
)
@_identity_option
@_signers_option
@json_flag
@exits_with_code
def check(
    folder: Place,
    environment: str | None,
    server: Path | None,
    modules: tuple[str, ...],
    identity: Path | None,
    signers: Path | None,
    as_json: bool,
) -> None:
    """Load a backup here, and count its keys. A throw-away server on this machine reads FOLDER.

    For hosts:/PATH, also give the ENVIRONMENT of these hosts.
    """
    from shardwright.app.backup.check import check_backup
    from shardwright.app.backup.chosen_set import named_set
    from shardwright.app.backup.loaded_sets import note_loaded
    from shardwright.backups.retention import lack_of
    from shardwright.model.wording import count
    from shardwright.spec.local_files.vaulted_files import plain_file, without_vault

    folder = _reachable(folder, environment)
    may_be_in_vault = identity is not None and is_for_ansible(environment)
    decrypt = load_environment(environment, passwords=False).decrypt if may_be_in_vault else without_vault
    with (
        plain_file(identity, decrypt) as key,
        _progress() as progress,
        named_set(folder, key, signers, progress) as source,
    ):
        keys = check_backup(source, progress, server, modules)
    made = source.backup
    if warning := note_loaded(folder, made):
        echo(f"warning: {warning}", err=True)
    if as_json:
        echo_json(_fields(folder, made) | {"keys": keys})
        return
    text = f"{count(len(made.shards), 'shard')}, {count(keys, 'key')}, made {made.made}"
    echo(f"partial: {text}; {lack_of(made)}" if made.partial else f"good: {text}{made.slots_remark}")


@backup.command("drill", cls=Scheduled)
@environment_argument
@click.option(
    "--from", "place", metavar="DIR", type=FOLDER, help="Directory of backups, or one backup. Default: backup.to."
)
@json_flag
@flags(Command.BACKUP_DRILL)
@exits_with_code
def drill(environment: str | None, place: Place, as_json: bool, **options: Any) -> None:
    """Test a restore in a throw-away cluster. It runs on this machine, with the newest backup."""
    from shardwright.app.backup_drill.drill import drill_backup

    request = parse_request(Command.BACKUP_DRILL, given_options(options))
    loaded = read_environment(environment, passwords=False)
    with _progress() as progress:
        outcome = drill_backup(loaded, place, request, progress)
    show(outcome, loaded, request, as_json=as_json)


@backup.command("delete")
@click.argument("folder", metavar="FOLDER", type=_Place(file_okay=False, path_type=Path, resolve_path=True))
@environment_argument
@exits_with_code
def delete(folder: Place, environment: str | None) -> None:
    """Delete a backup, but never the newest good one. No backup may be running there.

    For hosts:/PATH, also give the ENVIRONMENT of these hosts.
    """
    from shardwright.backups.control.store import delete_backup

    with _progress() as progress:
        delete_backup(_reachable(folder, environment), progress)
    echo(f"deleted {folder}")


@click.command()
@environment_argument
@click.option(
    "--from",
    "--from-backup",
    "from_backup",
    metavar="DIR",
    type=FOLDER,
    required=True,
    help="Directory of backups, hosts:/PATH, restic:REPOSITORY or rclone:REMOTE:PATH; or one backup in them.",
)
@flags(Command.RESTORE, without=("from_backup",))
@data_flag
@dry_flag
@exits_with_code
def restore(environment: str | None, data: tuple[str, ...], dry: bool, **options: Any) -> None:
    """Restore a cluster, lost shards, or some keys.

    By default, deploy a new cluster with the data of a backup. Clients can't log in before all data is there.

    With --into lost-shards, restore only the shards that have lost all copies. With --into running, --shard or
    --keys, write into a cluster that runs: clients see the keys arrive. With --allow adopts-mount, stale NFS mounts are
    repaired first.
    """
    from shardwright.app.options.run_options import check_names

    given = given_options(options, data)
    check_names(given, VERBS[Command.RESTORE].options)
    for name in given.keys() - VERBS[Command.RESTORE].options:
        echo(f"warning: --data {name} is no option of a restore, and is ignored", err=True)
    request = parse_request(Command.RESTORE, given, dry=dry)
    loaded = read_environment(environment)
    show(run_here(loaded, request, records=request.into is not Into.RUNNING), loaded, request)
