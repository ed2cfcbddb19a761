"""Runs a command, and sends a signal to its process group right after one of its effects, as a terminal or CI does.

An effect is a batch of changes on a host, such as ``stop here:7000``, or a batch of commands that changes one server, such
as ``here:7000 CLIENT PAUSE``.
"""

from __future__ import annotations

import os
import re
import runpy
import signal
import subprocess
import sys
from itertools import count
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from tests.kit.projects.environments import Environment, Result


def signalled(project: Environment, number: signal.Signals, pattern: str, *words: str, nth: int = 1) -> Result:
    """Run `words`, which begin with shardwright or pyinfra. The signal follows the `nth` effect that matches."""
    from tests.kit.projects.environments import ROOT, Result

    line = [sys.executable, "-m", __name__, number.name, pattern, str(nth), *words]
    environ = {**project.environ(), "PYTHONPATH": str(ROOT)}
    done = subprocess.run(
        line,
        cwd=project.directory,
        env=environ,
        input="",
        capture_output=True,
        text=True,
        timeout=500,
        start_new_session=True,
        check=False,
    )
    return Result(done.returncode, done.stdout, done.stderr)


def _watch(number: signal.Signals, pattern: str, nth: int) -> None:
    from tests.kit.failures.transports import reads

    from shardwright.adapters.resp import RespTransport
    from shardwright.platforms.hosts.control.host_access import HostAccess

    matches, ask, carry_out = count(1), RespTransport._ask_one, HostAccess.carry_out

    def after(effect: str) -> None:
        if re.search(pattern, effect) and next(matches) == nth:
            print(f"{number.name} after {effect}", flush=True)
            os.killpg(os.getpid(), number)

    def watched_ask(self: RespTransport, lane: Any, batch: Any, timeout: float) -> Any:
        answer = ask(self, lane, batch, timeout)
        if writes := [" ".join(map(str, command[:3])) for command in batch if not reads(command)]:
            after(f"{lane[0]} {', '.join(writes)}")
        return answer

    def watched_batch(self: HostAccess, host: Any, changes: Any, *rest: Any, **options: Any) -> None:
        carry_out(self, host, changes, *rest, **options)
        after("; ".join(change.text for change in changes))

    RespTransport._ask_one, HostAccess.carry_out = watched_ask, watched_batch  # type: ignore[method-assign]


if __name__ == "__main__":
    _, name, wanted, position, *sys.argv = sys.argv
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell makes its background jobs ignore it
    if sys.argv[0].endswith("pyinfra"):
        __import__("gevent.monkey").monkey.patch_all()  # as pyinfra does, before all other imports
    _watch(signal.Signals[name], wanted, int(position))
    if sys.argv[0].endswith("pyinfra"):
        runpy.run_module("pyinfra", run_name="__main__")
    else:
        from shardwright.frontends.cli import main

        main(sys.argv[1:])
