"""Operations that work on the whole cluster, once in each run: form it, verify it, and show the result.

pyinfra runs them for every host, and the first active host of the spec does the work. pyinfra's own `_run_once` picks a
random host while it prepares; if that host fails earlier, the operation is silently skipped.
The work is done in the operation itself and not in a command that it yields. So pyinfra counts a change only if there
was one. Without ``-y``, pyinfra also calls the operation beforehand: it then shows the plan and changes nothing.
"""

from __future__ import annotations

import sys
from collections.abc import Callable

from pyinfra.api.command import FunctionCommand
from pyinfra.api.operation import operation
from pyinfra.api.state import State

from shardwright.app import deploy as deploying
from shardwright.app.hosts import check_passwords
from shardwright.app.plan import plan
from shardwright.app.run_and_record import Done
from shardwright.app.verify import verify as verifying
from shardwright.errors import ObservationError, ShardwrightError
from shardwright.frontends.pyinfra.operations import Commands, fail, first_host, preview_errors, succeed
from shardwright.frontends.pyinfra.run_state import Run, current_host, run_of
from shardwright.platforms.hosts.state.host_findings import warning_lines
from shardwright.report import terminal
from shardwright.report.placement_text import placement_text
from shardwright.report.plan_text import plan_text


@operation()
def form() -> Commands:
    """Forms the cluster of the spec and verifies it. One host does this for all."""
    host, state = current_host()
    run = run_of(state)
    if host is first_host(state, run):
        yield from run_once(state, run, lambda: deploying.deploy(run.session), forecast=True)


@operation()
def check_saved_plan() -> Commands:
    """Stops if a saved plan no longer fits, before any host is changed."""
    host, state = current_host()
    run = run_of(state)
    if not state.is_executing or host is not first_host(state, run):
        return
    try:
        deploying.check_saved_plan(run.session)
    except ShardwrightError as error:
        run.error = error
        yield FunctionCommand(fail, (), {})


@operation()
def prepare_running_servers() -> Commands:
    """Checks changed settings and makes running servers accept the new password, before files are written.

    One host does this for all.
    """
    host, state = current_host()
    run = run_of(state)
    visits = run.hosts.values()
    if not state.is_executing or host is not first_host(state, run):
        return
    _warn(run)
    if not check_passwords.config_changes(visits):
        return
    try:
        done = deploying.prepare_running_servers(
            run.session, check_passwords.running_seats(visits, run.environment.servers)
        )
    except ShardwrightError as error:
        run.error = error
        yield FunctionCommand(fail, (), {})
        return
    if done:
        yield FunctionCommand(succeed, (), {})


@operation()
def verify() -> Commands:
    """Verifies the cluster, on one host for all. Writes and deletes only canary keys."""
    host, state = current_host()
    run = run_of(state)
    if host is first_host(state, run):
        yield from run_once(state, run, lambda: verifying(run.session), forecast=False)


def run_once(state: State, run: Run, work: Callable[[], Done], *, forecast: bool) -> Commands:
    """Runs `work` for all hosts and shows the result. `forecast`: show the plan if pyinfra only previews the run."""
    try:
        if not state.is_executing:
            if forecast:
                _show_plan(run)
            return
        run.done = work()
    except ShardwrightError as error:
        preview_errors(run, current_host()[0], [error])
        run.error = error if state.is_executing else None
        yield FunctionCommand(fail, (), {})
        return
    run.exit_code = run.done.record.exit_code
    machine_reads = "--json" in sys.argv
    console = terminal.console_on(sys.stderr if machine_reads else sys.stdout)
    terminal.report_table(run.done.report, run.done.record, console)
    if not run.done.report.healthy:
        yield FunctionCommand(fail, (), {})
    elif run.done.proof.changed:
        yield FunctionCommand(succeed, (), {})


def _warn(run: Run) -> None:
    """Prints the warnings about hosts, once in each run, before any host is changed."""
    if not run.warned and any(inspection.changes_wanted for inspection in run.hosts.values()):
        for line in warning_lines(inspection.summary for inspection in run.hosts.values()):
            print(f"warning: {line}", file=sys.stderr, flush=True)
        run.warned = True


def _show_plan(run: Run) -> None:
    """Prints the plan for the cluster and its price, as far as the servers run already."""
    _warn(run)
    later = f"{placement_text(run.session.mode.placement)}The cluster's plan can be shown once its servers run."
    if (source := run.options.lost_from) is not None:
        from shardwright.app.restore import lost_shards as restore_lost  # most deploys don't need its imports

        print(restore_lost.announcement(source), file=sys.stderr)
    if run.errors or (run.hosts and all(r.state is None for r in run.hosts.values())):
        print(later, file=sys.stderr)
        return
    try:
        seen = plan(run.session)
    except ObservationError as error:
        expected = error.code == "nodes-silent" and any(r.changes_wanted for r in run.hosts.values())
        if not expected and error.code != "pods-missing":
            raise
        print(later, file=sys.stderr)  # servers are silent because their hosts are not ready
        return
    if source is not None:  # the ordinary plan would serve the lost slots without keys
        steps = restore_lost.preview(run.session, source)
        print(*steps, "Then a deploy does the rest, such as adding replicas.", sep="\n", file=sys.stderr)
        return
    print(plan_text(seen.made, seen.price, full=True), end="", file=sys.stderr)
