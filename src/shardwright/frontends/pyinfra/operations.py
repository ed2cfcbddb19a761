"""pyinfra's operations: inspect a host, and apply one batch of changes.

Operations only decide, from the last inspection. The functions that they yield make the changes, so `--dry` and
pyinfra's forecast change nothing. Call every operation with a name, because pyinfra prints the arguments of unnamed
ones. Errors are stored in the run; `hooks` prints them once, when all hosts have finished the operation.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable

from pyinfra.api.command import FunctionCommand
from pyinfra.api.host import Host
from pyinfra.api.operation import operation
from pyinfra.api.state import State

from shardwright.app.hosts import nodes_conf_copies
from shardwright.app.hosts.configure_host import apply_changes as bringing
from shardwright.app.hosts.configure_host import inspect_host
from shardwright.errors import ShardwrightError, merged
from shardwright.frontends.pyinfra.run_state import HostResult, Run, current_host, run_of
from shardwright.model.consent import missing_consent
from shardwright.model.option_words import for_environment
from shardwright.model.run import Command
from shardwright.model.wording import printable
from shardwright.platforms.hosts.changes import batch_limits
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.changes.removal import (
    Removal,
    leftovers,
    removals,
    running_servers,
    unused_certificates,
)
from shardwright.platforms.hosts.control.lock import ClusterLock
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state import preflight
from shardwright.platforms.hosts.state.unnamed_servers import removal_refusals

Commands = Generator[FunctionCommand, None, None]


@operation()
def lock() -> Commands:
    """Takes the cluster's lock before any host is inspected: another run could still change what was seen earlier."""
    host, state = current_host()
    run, result = _of(state, host)
    if not state.is_executing or host is not first_host(state, run):
        return
    run.lock = ClusterLock(run.environment.spec, run.connections)
    try:
        warned = run.lock.take()
    except ShardwrightError as error:
        yield _failed(result, error)
        return
    for finding in warned:
        result.warn(finding.code, finding.message)


@operation()
def look(*, judge: bool = True) -> Commands:
    """Inspects the host and reports problems before anything is changed anywhere.

    Args:
        judge: whether to check that the host can be deployed to; a removal only needs the right to change it.
    """
    host, state = current_host()
    run, result = _of(state, host)
    try:
        if judge:
            result.errors = inspect_host(
                run.session, run.access, result, needs_consent=run.command is not Command.VERIFY
            )
        else:
            run.access.look(result)
            result.errors = _removal_refusals(run, result)
    except ShardwrightError as error:
        result.errors = (error,)
    if result.errors:
        preview_errors(run, host, result.errors)
        yield FunctionCommand(fail, (), {})
    else:
        host.noop("it was looked at")


@operation()
def bring(stage: Stage) -> Commands:
    """Applies the changes of one stage, if there are any, in one round trip."""
    host, state = current_host()
    _, result = _of(state, host)
    if result.state is None or result.errors:
        return
    found = result.wanted().of(stage)
    if found:
        if not state.is_executing:
            host.log(f"would {batch_limits.summary([change.text for change in found])}")
        yield FunctionCommand(carry_out, (found,), {})
    else:
        host.noop(f"{stage.value}: as it should be")


@operation()
def remove(stage: Removal, *, with_data: bool) -> Commands:
    """Removes one stage of what was deployed, in one round trip."""
    host, state = current_host()
    _, result = _of(state, host)
    if result.state is None or result.blueprint is None or result.errors:
        return
    found = tuple(c for c in removals(result.blueprint, result.state, with_data=with_data) if c.stage is stage)
    if found:
        yield FunctionCommand(carry_out, (found,), {})
    elif state.is_executing and stage is Removal.DIRECTORIES:
        host.noop("nothing is left to remove")


@operation()
def record() -> Commands:
    """Records a run that succeeded and has nothing to verify."""
    host, state = current_host()
    run, result = _of(state, host)
    if state.is_executing and host is first_host(state, run):
        try:
            run.session.record(None)
        except ShardwrightError as error:
            yield _failed(result, error)


@operation()
def report_leftovers() -> Commands:
    """Says where data is left and how to delete it, and which hosts were not part of the run."""
    host, state = current_host()
    run, result = _of(state, host)
    missed = [name for name, other in run.hosts.items() if other.state is None]
    if state.is_executing and missed and host is first_host(state, run):
        text = f"not part of this run (--limit), so nothing was removed there: {', '.join(missed)}"
        host.log(text)
        result.warn("host-left-out", text)
    if state.is_executing and result.state is not None and result.blueprint is not None:
        for text in leftovers(result.blueprint, result.state, with_data=run.with_data, removed=bool(result.changes)):
            host.log(text)
    yield from ()


@operation()
def write_final_files() -> Commands:
    """Writes the final configuration of servers whose persistence was switched while they ran.

    Also removes certificates that are no longer used. A run that leaves hosts out does not switch TLS off, and keeps them.
    """
    host, state = current_host()
    run, result = _of(state, host)
    if result.seen is not None and not run.session.platform.left_out and (unused := unused_certificates(*result.seen)):
        yield FunctionCommand(carry_out, (unused,), {})
    if not result.deferred:
        return
    if state.is_executing:
        try:
            run.access.look(result)
        except ShardwrightError as error:
            yield _failed(result, error)
            return
    found = result.wanted(settled=True)
    if found.of(Stage.FILES):
        yield FunctionCommand(carry_out, (found.of(Stage.FILES),), {})
    result.deferred = ()


@operation()
def copy_node_lists() -> Commands:
    """Updates the copies of nodes.conf on this host, if the cluster has changed or the copies are outdated."""
    host, state = current_host()
    run, result = _of(state, host)
    if result.state is None or result.blueprint is None:
        return
    proof = run.done.proof if run.done is not None else None
    if found := nodes_conf_copies.due_copies(result.blueprint, result.state, proof, preview=not state.is_executing):
        yield FunctionCommand(carry_out, (found,), {})


def preview_errors(run: Run, host: Host, errors: Iterable[ShardwrightError]) -> None:
    """With `--dry`, prints the errors that would end the run. Nothing else reports them."""
    if run.state is None or run.state.is_executing:
        return
    error = merged(errors, subject="checks")
    error.reword(for_environment(run.environment.place))
    host.log(f"the run would stop here: {printable(str(error))}")


def first_host(state: State, run: Run) -> Host | None:
    """The first host of the spec in this run. On Kubernetes, this machine, which is the only host."""
    if not run.hosts:
        return next(iter(state.inventory.get_active_hosts()), None)
    active = {h.data.shardwright_host: h for h in state.inventory.get_active_hosts()}
    return next((active[h.name] for h in run.environment.spec.hosts if h.name in active), None)


def _of(state: State, host: Host) -> tuple[Run, HostResult]:
    run = run_of(state)
    return run, run.hosts[host.data.shardwright_host]


def _removal_refusals(run: Run, result: HostResult) -> tuple[ShardwrightError, ...]:
    """Why a host must not be changed by a run other than a deploy: missing rights, incomplete removal, or a hazard."""
    blueprint, state = result.blueprint_and_state
    if blueprint.user is not None and state.uid != 0:
        return (preflight.no_root(result.spec, state),)
    if Command.REMOVE not in run.verbs:
        return ()
    if errors := removal_refusals(result.spec, blueprint, state):
        return errors
    hazards = (
        () if run.with_data else tuple(running_servers(blueprint, state))
    )  # with the data confirmed, running servers are no hazard
    refusal = missing_consent(hazards, run.options.allow, f"{subject(result.spec)}: the removal")
    return (refusal,) if refusal is not None else ()


def _failed(result: HostResult, error: ShardwrightError) -> FunctionCommand:
    result.errors = (error,)
    return FunctionCommand(fail, (), {})


def fail(state: State, host: Host) -> bool:  # noqa: ARG001 - these names make pyinfra heed what is returned
    """Tells pyinfra that the operation failed on this host. The reason is in the run."""
    return False


def succeed(state: State, host: Host) -> bool:  # noqa: ARG001 - these names make pyinfra heed what is returned
    """Tells pyinfra that the operation changed something."""
    return True


def carry_out(state: State, host: Host, found: tuple[Change, ...]) -> bool:
    """Applies changes to this host in one batch. Returns whether they succeeded; errors are stored in the run."""
    run, result = _of(state, host)
    before = len(result.changes)
    try:
        bringing(run.session, run.access, result, found, lock_wait=run.apt_lock_wait)
    except ShardwrightError as error:
        result.errors = (error,)
        return False
    finally:
        if done := result.changes[before:]:
            host.log(batch_limits.summary(done))
    return True
