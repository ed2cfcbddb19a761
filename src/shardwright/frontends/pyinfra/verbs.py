"""Starts a verb. The function that a script calls decides what the run does, whatever the script's name is."""

from __future__ import annotations

from gevent.lock import RLock

from shardwright.errors import ShardwrightError
from shardwright.frontends.pyinfra import hooks, option_checks
from shardwright.frontends.pyinfra.record import record_failure
from shardwright.frontends.pyinfra.run_state import Run, current_host, run_of
from shardwright.model.run import Command

_READING = RLock()
"""pyinfra runs a script for all hosts at the same time. The first host reads the options, and the others wait."""


def begin(verb: Command) -> Run:
    """Reads the options of `verb`, once in each run. Ends the run if one is refused: no operation has run yet."""
    state = current_host()[1]
    run = run_of(state)
    with _READING:
        if run.error is not None:
            hooks.exit_with_errors(run, record_failure)
        if verb in run.verbs:
            return run
        only_reads = verb in (Command.VERIFY, Command.DRIFT)
        follows_another = bool(run.verbs)
        run.verbs.add(verb)
        if only_reads and follows_another:
            return run
        run.command = verb
        run.use(run.environment)
        hooks.refuse_reports(run)
        try:
            option_checks.read(run, state.inventory.override_data, run.flags, state.inventory, state.limit_hosts)
        except ShardwrightError as error:
            run.error = error
            hooks.exit_with_errors(run, record_failure)
    return run
