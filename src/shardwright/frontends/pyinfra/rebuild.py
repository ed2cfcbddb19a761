"""Operations of a deploy with ``--data from_backup=DIRECTORY``: restore a backup before clients are let in."""

from __future__ import annotations

from pyinfra.api.command import FunctionCommand
from pyinfra.api.operation import operation

from shardwright.app.restore import rebuild as rebuilding
from shardwright.app.restore.rebuild_pods import fill_pods
from shardwright.errors import ShardwrightError
from shardwright.frontends.pyinfra.operations import Commands, fail, first_host, preview_errors, succeed
from shardwright.frontends.pyinfra.run_state import current_host, run_of
from shardwright.platforms.hosts.control.seed_files import SeedFiles


@operation()
def check_hosts() -> Commands:
    """Stops if the hosts have data of their own. Skips the restore if an earlier run completed it."""
    host, state = current_host()
    run = run_of(state)
    if host is not first_host(state, run):
        return
    assert run.rebuild is not None
    try:
        run.rebuild.complete = rebuilding.is_complete(run.session, run.hosts.values())
    except ShardwrightError as error:
        preview_errors(run, host, [error])
        run.error = error if state.is_executing else None
        yield FunctionCommand(fail, (), {})
        return
    if run.rebuild.complete:
        for result in run.hosts.values():
            result.state = None  # so that no operation changes the host before it is looked at again


@operation()
def fill() -> Commands:
    """Forms the cluster and restores the backup into it. One host does this for all."""
    host, state = current_host()
    run = run_of(state)
    if host is not first_host(state, run):
        return
    assert run.rebuild is not None
    if not state.is_executing:
        host.log(f"would restore {run.rebuild.source.folder}; {run.rebuild.way}")
        return
    try:
        if not run.hosts:
            fill_pods(run.rebuild, run.options, run.session.progress)
        elif not run.rebuild.complete:
            files = SeedFiles(run.access, [*run.hosts.values()], run.shell.upload, run.require_lock)
            rebuilding.fill(run.session, run.rebuild, files)
        run.use(run.rebuild.opening)
    except ShardwrightError as error:
        run.error = error
        yield FunctionCommand(fail, (), {})
        return
    yield FunctionCommand(succeed, (), {})
