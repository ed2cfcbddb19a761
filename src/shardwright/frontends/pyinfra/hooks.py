"""Makes pyinfra stop after the first step that fails on any host, with shardwright's message and exit code.

By default, pyinfra prints the failed host, continues with the others, and exits with 1. A cluster deploy must stop
instead, before anything is changed anywhere, and its exit code says what to do. pyinfra accepts callbacks for
connections only after its state is initialised, which is after it has read the inventory. So two methods are wrapped
here.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import gevent
from pyinfra.api.host import Host
from pyinfra.api.state import BaseStateCallback, State

from shardwright.errors import ApplyError, ObservationError, ShardwrightError, merged
from shardwright.frontends.pyinfra import option_checks
from shardwright.frontends.pyinfra.run_state import Run
from shardwright.model.wording import printable
from shardwright.platforms.hosts.login_errors import failed_login
from shardwright.report import ledger


def install(state: State, run: Run, ended: Callable[[Run], None]) -> None:
    """Makes `state` stop after the first step that fails on any host.

    Args:
        state: pyinfra's state, not initialised yet.
        run: the run, which holds the errors of the hosts.
        ended: writes the record; called once before the process ends.
    """
    initialise = state.init

    def init(*args: Any, **kwargs: Any) -> None:
        initialise(*args, **kwargs)
        given = state.inventory.override_data
        run.options = replace(run.options, reports=Path(str(given.get("reports", run.options.reports))))
        run.flags = option_checks.given_flags()
        refuse_reports(run)
        try:
            option_checks.read_common(run, given, run.flags, state.inventory, state.limit_hosts)
        except ShardwrightError as error:
            run.error = error
            exit_with_errors(run, ended)
        state.callback_handlers.append(_Connecting(run))

    def fail_hosts(hosts: Iterable[Host], activated_count: int | None = None) -> None:  # noqa: ARG001 - pyinfra's
        failed = set(hosts)
        if not failed:
            return
        state.failed_hosts.update(failed)
        state.active_hosts -= failed
        for host in failed:
            result = run.hosts.get(host.data.get("shardwright_host", ""))
            if result is not None and not result.errors and run.error is None and run.session.last_record is None:
                result.errors = (_unexplained(host),)
        exit_with_errors(run, ended)

    for number in (signal.SIGINT, signal.SIGTERM):
        # In its own greenlet, because it writes files. gevent's signal handlers don't work: pyinfra has replaced
        # SIGINT's.
        signal.signal(number, lambda n, _: gevent.spawn(_interrupted, signal.Signals(n), run, ended))
    state.init = init  # type: ignore[method-assign]
    state.fail_hosts = fail_hosts  # type: ignore[method-assign]
    keep_threads_running_at_prompt()


def keep_threads_running_at_prompt() -> None:
    """Keeps other threads running while pyinfra waits for Enter with `input`.

    Otherwise `input` would block the whole process, including the thread that keeps the cluster's lock.
    """
    if cli := sys.modules.get("pyinfra_cli.cli"):
        vars(cli)["input"] = partial(gevent.get_hub().threadpool.apply, input)


def refuse_reports(run: Run) -> None:
    """Ends the run before any host is contacted if its record can't be written."""
    if run.command is None or "--dry" in sys.argv:
        return
    try:
        ledger.check_writable(run.options.reports)
    except ShardwrightError as error:
        error.changes = ()
        run.error = error
        exit_with_errors(run, lambda _: None)


def exit_with_errors(run: Run, ended: Callable[[Run], None]) -> None:
    """Ends the process with the merged error of all hosts and its exit code.

    Raises:
        SystemExit: always.
    """
    if run.error is None and run.errors:
        run.error = merged(run.errors, subject="checks or changes")
    if not run.ended:
        run.ended = True
        ended(run)
        if run.error is not None:
            print_error(run.error)
    raise SystemExit(run.error.exit_code if run.error is not None else run.exit_code or 1)


def _interrupted(number: signal.Signals, run: Run, ended: Callable[[Run], None]) -> None:
    """Prints the state, writes the record, and exits with the code that shells expect for this signal."""
    if run.ended:
        return
    run.error = ApplyError(
        "interrupted",
        f"ended by {number.name}; each host may still finish its current step, but starts no other",
        hint="run the same command again: it skips what is already done",
    )
    run.ended = True
    _undo_drill(run)
    ended(run)
    print_error(run.error)
    sys.stdout.flush()
    # A normal exit would wait for threads that are still changing servers.
    os._exit(128 + number)


def _undo_drill(run: Run) -> None:
    """Repairs what the drill broke, before the process ends."""
    if run.undo is None:
        return
    print("repairing what the drill has broken ...", file=sys.stderr, flush=True)
    try:
        run.undo()
    except ShardwrightError as error:
        print_error(error)


def print_error(error: ShardwrightError) -> None:
    """Prints an error as the last message of the run."""
    print(printable(f"ERROR {error}"), file=sys.stderr, flush=True)


def _unexplained(host: Host) -> ShardwrightError:
    return ObservationError("host-failed", f"{host.name}: the operation failed there; its output is above")


class _Connecting(BaseStateCallback):
    """Records why a host can't be reached, and turns on keepalive, which detects dead connections."""

    def __init__(self, run: Run) -> None:
        self.run = run

    def host_connect_error(  # type: ignore[override]
        self,
        state: State,
        host: Host,
        error: Exception,
    ) -> None:
        result = self.run.hosts[host.data.shardwright_host]
        if state.is_host_in_limit(host):
            result.errors = (failed_login(result.spec, error),)
