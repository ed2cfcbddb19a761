"""`shardwright deploy | remove | drill` on Kubernetes, in this process."""

from __future__ import annotations

import sys
from collections.abc import Collection, Mapping, Sequence
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

import click

from shardwright.errors import unchanged
from shardwright.frontends.cli.cluster import plan, run, show
from shardwright.frontends.cli.command_run import find_file, read_environment

if TYPE_CHECKING:
    from shardwright.app.session import Options

_DEPLOY = ("allow", "bandwidth", "primary", "rebalance_primaries", "reports", "restart")
_RESTORE = ("from_backup", "identity", "server", "signers")
_REMOVE = ("allow", "confirm_data", "reports")
_DRILL = ("confirm_drill", "drill", "drill_target", "reports")


def on_pods(environment: str) -> bool:
    """Whether the environment is on Kubernetes. If the file says that clearly, checking the rest is left to the command."""
    from shardwright.spec.spec_text import named_platform

    file = find_file(environment)
    with unchanged():
        named = named_platform(file)
    if named in ("hosts", "kubernetes"):
        return named == "kubernetes"
    return read_environment(file).spec.kubernetes is not None


def deploy_pods(environment: str, data: Sequence[str], *, dry: bool, limits: Sequence[str]) -> NoReturn:
    """Deploys, prints the report, exits with the run's exit code. With `dry`, prints the same as `shardwright plan`."""
    from shardwright.app.deploy import deploy
    from shardwright.app.pyinfra_data_options import read_options
    from shardwright.app.session import Options
    from shardwright.model.run import Command

    with unchanged():
        given = _given(data, (*_DEPLOY, *_RESTORE), limits)
        options = read_options(Options(reports=Path(given.get("reports", "reports"))), given)
    if "from_backup" in given and "loses-shard" in options.allow:
        options = _with_lost_shards(environment, Path(given["from_backup"]), options, dry=dry)
    elif "from_backup" in given:
        _rebuild_pods(environment, given, options, dry=dry)
    if dry:
        click.get_current_context().invoke(plan, environment=environment, full=True, even=options.even_primaries)
        sys.exit(0)
    run(environment, Command.DEPLOY, False, options, deploy, restart=True)


def _with_lost_shards(environment: str, place: Path, options: Options, *, dry: bool) -> Options:
    """Adds the backup to the options, before any object is changed."""
    from shardwright.app.restore.lost_shards import announcement, prepare

    with unchanged():
        options = prepare(read_environment(find_file(environment)), place, options)
    if dry and options.lost_from is not None:
        click.echo(f"{announcement(options.lost_from)}; without the restore, the plan would be:")
    return options


def _rebuild_pods(environment: str, given: Mapping[str, str], options: Options, *, dry: bool) -> NoReturn:
    """Deploys new pods with the data of a backup, and exits."""
    from shardwright.app.restore.rebuild import prepare
    from shardwright.app.restore.rebuild_pods import rebuild_pods
    from shardwright.report import terminal

    loaded = read_environment(find_file(environment))
    rebuild = prepare(loaded, Path(given["from_backup"]), options)
    if dry:
        click.echo(f"would restore {rebuild.source.folder}: {rebuild.source.backup}; {rebuild.way}")
        sys.exit(0)
    done = rebuild_pods(rebuild, options, lambda: closing(terminal.progress_to(sys.stderr)))
    show(done, options.reports, as_json=False)


def remove_pods(environment: str, data: Sequence[str], *, dry: bool, limits: Sequence[str]) -> NoReturn:
    """Removes the cluster's objects, prints what is left, and exits."""
    from shardwright.app.remove_pods import remove, to_remove
    from shardwright.app.run_options import read_consents

    with unchanged():
        given = _given(data, _REMOVE, limits)
        allow = read_consents(given.get("allow", "").split(","))
        loaded = read_environment(find_file(environment))
    if dry:
        names = to_remove(loaded, with_data="confirm_data" in given)
        click.echo("\n".join(f"would delete {name}" for name in names) or "There is nothing to remove.")
        sys.exit(0)
    reports = Path(given.get("reports", "reports"))
    record = remove(loaded, confirmed=given.get("confirm_data"), reports=reports, allow=allow)
    click.echo("\n".join(text for _, text in record.host_changes) or "There was nothing to remove.")
    if "confirm_data" not in given:
        click.echo(f"Volumes and their data stay; to delete them: --data confirm_data={loaded.spec.name}")
    else:
        click.echo("Volumes with the reclaimPolicy Retain still have their data. To find them: kubectl get pv")
    sys.exit(record.exit_code)


def drill_pods(environment: str, data: Sequence[str], *, dry: bool, limits: Sequence[str]) -> NoReturn:
    """Runs the drill, prints the report, and exits with the run's exit code."""
    from shardwright.app.drill import drill
    from shardwright.app.run_options import read_drill_kind
    from shardwright.app.session import Options
    from shardwright.model.run import Command

    with unchanged():
        given = _given(data, _DRILL, limits)
        kind = read_drill_kind(read_environment(find_file(environment)).spec.name, given)
        target = given.get("drill_target", "")
    if dry:
        click.echo(f"would delete pods by force: the {kind} {target or 'with the most primaries'}")
        sys.exit(0)
    options = Options(reports=Path(given.get("reports", "reports")))
    run(environment, Command.DRILL, False, options, lambda session: drill(session, kind, target))


def _given(data: Sequence[str], names: Collection[str], limits: Sequence[str]) -> dict[str, str]:
    """The values given with ``--data``, by name."""
    if limits:
        raise click.UsageError("--limit names hosts, but this environment has pods")
    pairs = dict(word.partition("=")[::2] for word in data)
    if strange := [word for word in data if "=" not in word or word.partition("=")[0] not in names]:
        raise click.UsageError(f"--data {strange[0]}: on Kubernetes it is NAME=VALUE with one of {', '.join(names)}")
    return pairs
