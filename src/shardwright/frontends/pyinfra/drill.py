"""The deploy `drill`: in staging, breaks a primary, a host or a zone of a proved cluster, and reports what clients saw.

It needs the cluster's name as consent, before any host is inspected. The run repairs what it broke, also after a
signal. If the run dies, a timer on each host does it.
"""

from __future__ import annotations

from functools import partial

from pyinfra.api.operation import operation

from shardwright.app.drill import drill as drilling
from shardwright.frontends.pyinfra import operations
from shardwright.frontends.pyinfra.form import run_once
from shardwright.frontends.pyinfra.operations import Commands, first_host
from shardwright.frontends.pyinfra.run_state import current_host, run_of
from shardwright.frontends.pyinfra.verbs import begin
from shardwright.model.drill import DrillKind
from shardwright.model.run import Command


def drill() -> None:
    """Breaks a primary, a host or a zone. ``--data drill=...`` says which, ``confirm_drill=NAME`` is the consent."""
    run = begin(Command.DRILL)
    assert run.drill is not None, "a drill without a fault was refused"
    operations.lock(name="Take the cluster's lock")
    operations.look(name="Look at the hosts", judge=False)
    carry_out(name="Drill", kind=run.drill, target=run.drill_target)


@operation()
def carry_out(kind: DrillKind, target: str) -> Commands:
    """Runs the drill. One host does this for all."""
    host, state = current_host()
    run = run_of(state)
    if host is first_host(state, run):
        yield from run_once(state, run, partial(drilling, run.session, kind, target), forecast=False)
