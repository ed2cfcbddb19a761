"""`shardwright backup schedule | metrics`: files for the backups that `cluster.yml` schedules."""

from __future__ import annotations

import os
from pathlib import Path

import click

from shardwright.frontends.ansible_options import EXTRA_VARS, JOB_VARIABLES, shown_path
from shardwright.frontends.cli.command_run import (
    environment_argument,
    exits_with_code,
    load_environment,
    read_environment,
)
from shardwright.frontends.cli.inventory_options import inventory_options
from shardwright.frontends.cli.job_result import leave_state
from shardwright.report.output import echo, echo_data

FILE = click.Path(dir_okay=False, path_type=Path)


class Scheduled(click.Command):
    """`backup create` or `backup drill`. Without a directory, it takes its arguments from the section `backup`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Remembers the command line."""
        ctx.meta[__name__] = tuple(args)
        return super().parse_args(ctx, args)

    @exits_with_code
    def invoke(self, ctx: click.Context) -> object:
        """Puts the arguments of cluster.yml first, so that those of the command line override them."""
        given = ctx.meta[__name__]
        if not {"--to", "--from"} & {word.partition("=")[0] for word in given}:
            from shardwright.app.backup.schedule import scheduled_arguments

            loaded = load_environment(ctx.params["environment"], passwords=False)
            declared = scheduled_arguments(loaded, drill=self.name == "drill")
            ctx.params = self.make_context(ctx.info_name, [*declared, *given], ctx.parent).params
        return super().invoke(ctx)


@click.command()
@environment_argument
@click.option("--out", type=click.Path(file_okay=False, path_type=Path), required=True, help="Where to write them.")
@click.option(
    "--image", metavar="IMAGE", help="Write CronJobs for this image, which has your project and this program."
)
@click.option("--metrics", "metrics_file", type=FILE, help="Let the timers write metrics to this file.")
@exits_with_code
def schedule(environment: str | None, out: Path, image: str | None, metrics_file: Path | None) -> None:
    """Write systemd timers or CronJobs. They run the backups and drills in cluster.yml. Install nothing."""
    from shardwright.app.backup.schedule import cron_job_files, timer_files, write_files

    if image and metrics_file:
        raise click.UsageError("--metrics is for timers: leave it out with --image")
    _refuse_typed_secrets()
    loaded = read_environment(environment, passwords=False)
    names = JOB_VARIABLES if loaded.ansible_options() or loaded.origin else ()
    variables = {name: shown_path(os.environ[name]) for name in names if os.environ.get(name)}
    files = cron_job_files(loaded, image, variables) if image else timer_files(loaded, metrics_file, variables)
    write_files(out, files)
    echo("\n".join(str(out / name) for name in files))


def _refuse_typed_secrets() -> None:
    """A job has no terminal, and its file is public."""
    for option, value in inventory_options().for_ansible:
        if option.kind == "prompt" or value.rpartition("@")[2] == "prompt":
            raise click.UsageError(
                f"{option.flag}: a job can't ask for a password; give a file or a script that has it"
            )
        if option.flag == EXTRA_VARS and not value.startswith("@"):
            raise click.UsageError(f"{option.flag}: everybody could read its values in the job's file; give @FILE")


@click.command()
@environment_argument
@click.option("--out", type=FILE, help="Replace this file, for the textfile collector of node_exporter.")
@exits_with_code
def metrics(environment: str | None, out: Path | None) -> None:
    """Print or write backup metrics for Prometheus. They have the times of the newest backup and the last good drill."""
    from shardwright.app.backup.schedule import state_and_metrics, write_files

    state, text = state_and_metrics(read_environment(environment, passwords=False))
    leave_state(state)
    if out is None:
        echo_data(text, nl=False)
    else:
        write_files(out.parent, {out.name: text})
