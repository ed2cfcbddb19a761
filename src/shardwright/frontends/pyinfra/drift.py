"""The deploy `drift`: compares every host and the cluster with the spec, reports all differences, changes nothing."""

from __future__ import annotations

from pyinfra.api.command import FunctionCommand
from pyinfra.api.operation import operation

from shardwright.app.drift import drift as find_drift
from shardwright.errors import ShardwrightError
from shardwright.frontends.pyinfra import operations
from shardwright.frontends.pyinfra.form import run_once
from shardwright.frontends.pyinfra.operations import Commands, first_host
from shardwright.frontends.pyinfra.run_state import current_host, run_of
from shardwright.frontends.pyinfra.verbs import begin
from shardwright.model.run import Command
from shardwright.platforms.hosts.control.compare import compare


def drift() -> None:
    """Compares the spec with files, servers, cluster, kernel and services. The exit code is 1 if they differ."""
    if begin(Command.DRIFT).hosts:
        operations.look(name="Look at the hosts", judge=False)
        compare_hosts(name="Compare the hosts")
    compare_cluster(name="Compare the cluster")


@operation()
def compare_hosts() -> Commands:
    """Records the differences on this host."""
    host, state = current_host()
    run = run_of(state)
    result = run.hosts[host.data.shardwright_host]
    if state.is_executing and result.seen is not None:
        try:
            compare(result, run.access.shell)
        except ShardwrightError as error:
            result.errors = (error,)
            yield FunctionCommand(operations.fail, (), {})
            return
    host.noop("nothing is changed")
    yield from ()


@operation()
def compare_cluster() -> Commands:
    """Compares the cluster and reports all differences. One host does this for all."""
    host, state = current_host()
    run = run_of(state)
    if host is first_host(state, run):
        yield from run_once(state, run, lambda: find_drift(run.session), forecast=False)
