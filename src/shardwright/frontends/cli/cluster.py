"""`shardwright plan | apply | verify | drift`: commands for the cluster of an environment."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager, closing, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

import click

from shardwright.errors import ShardwrightError, unchanged
from shardwright.frontends.cli.command_run import environment_argument, exits_with_code, find_file, read_environment
from shardwright.frontends.cli.plan_output import preview_json, preview_text

if TYPE_CHECKING:
    from shardwright.app.run_and_record import Done
    from shardwright.app.session import Options, Session
    from shardwright.model.progress import Progress
    from shardwright.model.run import Command

REBALANCE_HELP = "Spread primaries evenly over zones, racks and hosts, by manual failovers."
PRIMARY_HELP = "With Sentinels: make this server the primary, by a planned failover."


@click.command()
@environment_argument
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.option("--full", is_flag=True, help="List every step.")
@click.option("--rebalance-primaries", "even", is_flag=True, help=REBALANCE_HELP)
@click.option("--primary", metavar="SERVER", default="", help=PRIMARY_HELP)
@click.option(
    "--out",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Save the plan, for deploy --data plan=FILE or apply --plan.",
)
@exits_with_code
def plan(environment: str, as_json: bool, full: bool, even: bool, primary: str, out: Path | None) -> None:
    """Show what a deploy would change, and what that costs. Change nothing.

    Before the first deploy: which server will run on which host, and which losses the cluster will survive.
    """
    from shardwright.app.plan import preview, servers_not_running
    from shardwright.app.plan_file import write_plan
    from shardwright.app.platforms import open_platform
    from shardwright.app.session import Options, Session
    from shardwright.model.run import Command

    loaded = read_environment(find_file(environment))
    with open_platform(loaded, say=_warn) as (there, platform):
        seen = preview(Session(there, platform, Command.PLAN, Options(even_primaries=even, primary=primary)))
    click.echo(json.dumps(preview_json(seen), indent=2) if as_json else preview_text(seen, full=full), nl=as_json)
    if seen.error is not None:
        raise seen.error
    if out is not None:
        servers = seen.servers
        if servers is None:
            raise servers_not_running()
        write_plan(out, loaded, servers.made, servers.price, servers.basis)
        click.echo(f"wrote {out}; to carry it out: shardwright apply --plan {out}", err=True)


@click.command()
@click.argument("environment", required=False)
@click.option(
    "--plan",
    "plan_file",
    type=click.Path(path_type=Path),
    help="Carry out the plan in this file, which plan --out wrote.",
)
@click.option("--allow", multiple=True, metavar="HAZARD", help="Allow this hazard. May be repeated.")
@click.option("--restart", is_flag=True, help="Restart servers that need it, if that is safe.")
@click.option("--rebalance-primaries", "even", is_flag=True, help=REBALANCE_HELP)
@click.option("--primary", metavar="SERVER", default="", help=PRIMARY_HELP)
@click.option("--bandwidth", metavar="SIZE", help="Limit for moving slots, in bytes per second: 50mb.")
@click.option("--dry", is_flag=True, help="Show the plan; change nothing.")
@click.option("--json", "as_json", is_flag=True, help="Print the report as JSON.")
@click.option("--reports", type=click.Path(file_okay=False, path_type=Path), default=Path("reports"), show_default=True)
@exits_with_code
def apply(
    environment: str | None,
    plan_file: Path | None,
    allow: tuple[str, ...],
    restart: bool,
    even: bool,
    primary: str,
    bandwidth: str | None,
    dry: bool,
    as_json: bool,
    reports: Path,
) -> None:
    """Make running servers match cluster.yml, and prove them. Change no files or packages of hosts.

    The servers must run: deploy/cluster.py starts them. With --plan, leave ENVIRONMENT out, or give the plan's file
    instead. The plan is refused if anything has changed since.
    """
    from shardwright.app.deploy import deploy
    from shardwright.app.environment import load
    from shardwright.app.plan_file import is_plan, load_saved_plan, read_plan
    from shardwright.app.run_options import read_bandwidth, read_consents
    from shardwright.app.session import Options
    from shardwright.model.run import Command

    if plan_file is None and environment and is_plan(Path(environment)):
        environment, plan_file = "", Path(environment)
    with unchanged():
        allow = read_consents(allow)
        chosen = environment or (read_plan(plan_file).spec_path if plan_file else "local")
        file = find_file(chosen)
        saved = load_saved_plan(plan_file, load(file)) if plan_file is not None else None
        limit = read_bandwidth(bandwidth) if bandwidth else None
    if dry:
        click.get_current_context().invoke(plan, environment=chosen, as_json=as_json, even=even, primary=primary)
        return
    options = Options(
        allow, bytes_per_second=limit, even_primaries=even, primary=primary, saved_plan=saved, reports=reports
    )
    run(chosen, Command.APPLY, as_json, options, deploy, restart=restart)


@click.command()
@environment_argument
@click.option("--json", "as_json", is_flag=True, help="Print the report as JSON.")
@click.option("--reports", type=click.Path(file_okay=False, path_type=Path), default=Path("reports"), show_default=True)
@exits_with_code
def verify(environment: str, as_json: bool, reports: Path) -> None:
    """Ask every node for its view, and prove the cluster. Write and delete only one test key in each shard.

    The hosts are checked, too, if ssh works.
    """
    from shardwright.app.session import Options
    from shardwright.app.verify import verify as verifying
    from shardwright.model.run import Command

    run(environment, Command.VERIFY, as_json, Options(reports=reports), verifying)


@click.command()
@environment_argument
@click.option("--json", "as_json", is_flag=True, help="Print the report as JSON.")
@click.option("--reports", type=click.Path(file_okay=False, path_type=Path), default=Path("reports"), show_default=True)
@exits_with_code
def drift(environment: str, as_json: bool, reports: Path) -> None:
    """List differences between cluster.yml and the servers. Change nothing. For the hosts: deploy/drift.py."""
    from shardwright.app.drift import drift as find_drift
    from shardwright.app.session import Options
    from shardwright.model.run import Command

    run(environment, Command.DRIFT, as_json, Options(reports=reports), find_drift)


def run(
    environment: str,
    command: Command,
    as_json: bool,
    options: Options,
    use_case: Callable[[Session], Done],
    *,
    restart: bool = False,
) -> NoReturn:
    """Loads the environment, runs the use case, prints the result, and exits with the run's exit code."""
    from shardwright.app.platforms import open_platform
    from shardwright.app.session import Session
    from shardwright.model.option_words import for_apply
    from shardwright.model.run import Command
    from shardwright.report import terminal

    loaded = read_environment(find_file(environment))
    creates_pods = command is Command.DEPLOY
    lock = creates_pods or command in (Command.APPLY, Command.DRILL)
    checks_hosts = command is Command.VERIFY
    with open_platform(
        loaded,
        lock=lock,
        restart=restart,
        creates_pods=creates_pods,
        checks_hosts=checks_hosts,
        allowed=options.allow,
        say=_warn,
    ) as (
        there,
        platform,
    ):
        wording = for_apply if command is Command.APPLY else str
        session = Session(there, platform, command, options, lambda: _progress(quiet=as_json), wording=wording)
        try:
            done = use_case(session)
        except ShardwrightError:
            if as_json and session.last_record is not None:
                terminal.print_json(None, session.last_record, sys.stdout)
            raise
    show(done, options.reports, as_json=as_json)


def show(done: Done, reports: Path, *, as_json: bool) -> NoReturn:
    """Prints the result of a run, and exits with the run's exit code."""
    from shardwright.report import terminal

    if as_json:
        terminal.print_json(done.report, done.record, sys.stdout)
    else:
        terminal.report_table(done.report, done.record, terminal.console_on(sys.stdout))
        print(f"report: {reports / 'latest.html'}", file=sys.stderr)
    sys.exit(done.record.exit_code)


def _progress(*, quiet: bool) -> AbstractContextManager[Progress]:
    from shardwright.model.progress import no_progress
    from shardwright.report import terminal

    return nullcontext(no_progress) if quiet else closing(terminal.progress_to(sys.stderr))


def _warn(text: str) -> None:
    print(f"WARNING {text}", file=sys.stderr)
