"""The pyinfra operation that removes unused versions of bundled engines (`platforms.hosts.changes.prune_engines`)."""

from __future__ import annotations

from pyinfra.api.command import FunctionCommand
from pyinfra.api.operation import operation

from shardwright.errors import ShardwrightError
from shardwright.frontends.pyinfra import operations
from shardwright.frontends.pyinfra.operations import Commands
from shardwright.frontends.pyinfra.run_state import HostResult, Run, current_host, run_of
from shardwright.platforms.hosts.changes import prune_engines as pruning
from shardwright.platforms.hosts.control.host_access import unreadable


@operation()
def remove_old_versions(keep: int) -> Commands:
    """Removes the unused versions on this host, except the `keep` newest."""
    host, state = current_host()
    run = run_of(state)
    result = run.hosts[host.data.shardwright_host]
    if result.state is None:
        return
    prefix = str(run.environment.spec.paths.prefix)
    try:
        found = pruning.read_list(_listed(run, result, prefix))[keep:]
    except ShardwrightError as error:
        result.errors = (error,)
        yield FunctionCommand(operations.fail, (), {})
        return
    if found:
        yield FunctionCommand(operations.carry_out, (pruning.removals(prefix, found),), {})
    else:
        host.noop(f"no version in {prefix} is unused, except the {keep} that stay")


def _listed(run: Run, result: HostResult, prefix: str) -> tuple[str, ...]:
    output = run.access.shell.read(result.spec, pruning.list_script(prefix), seconds=pruning.LIST_SECONDS)
    if pruning.COMPLETE not in output.lines:
        raise unreadable(result.spec, "its versions could not be listed", output)
    return output.lines
