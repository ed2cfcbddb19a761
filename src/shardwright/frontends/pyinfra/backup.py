"""The deploy `backup`: copies a snapshot of every shard to the machine that runs pyinfra."""

from __future__ import annotations

from pyinfra.api.command import FunctionCommand
from pyinfra.api.operation import operation

from shardwright.app.backup.create import back_up
from shardwright.errors import ShardwrightError
from shardwright.frontends.pyinfra import operations
from shardwright.frontends.pyinfra.operations import Commands, fail, first_host, succeed
from shardwright.frontends.pyinfra.run_state import current_host, run_of
from shardwright.frontends.pyinfra.verbs import begin
from shardwright.model.run import Command


def backup() -> None:
    """Makes one backup set below the directory of ``--data to=DIRECTORY``."""
    if begin(Command.BACKUP).hosts:
        operations.lock(name="Take the cluster's lock")
        operations.look(name="Look at the hosts", judge=False)
    copy_shards(name="Copy all shards")


@operation()
def copy_shards() -> Commands:
    """Makes the backup, and records the run. One host does this for all."""
    host, state = current_host()
    run = run_of(state)
    if host is not first_host(state, run):
        return
    assert run.backup is not None
    if not state.is_executing:
        host.log(f"would back up to {run.backup.directory}")
        return
    try:
        folder, made = back_up(run.session, run.backup)
        run.session.record(None)
    except ShardwrightError as error:
        run.error = error
        yield FunctionCommand(fail, (), {})
        return
    host.log(f"backed up {made}: {folder}")
    yield FunctionCommand(succeed, (), {})
