"""Runs `shardwright`, and kills it right before or after one of its effects on Kubernetes.

    python -m tests.kit.pods.killed_deploy NUMBER|NAME before|after ARGUMENTS...

An effect is a request that changes an object, or a batch of commands that changes one server. The first one has the
number 1. Requests for the lock don't count, because their number depends on time. A run with fewer effects ends
normally.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable
from itertools import count
from typing import Any

from tests.kit.failures.transports import reads

from shardwright.adapters.resp import RespTransport
from shardwright.frontends.cli import main
from shardwright.platforms.kubernetes.control.client.api import Api

MOMENTS = ("before", "after")


def killing(fatal: str, moment: str) -> Callable[[str, Callable[[], Any]], Any]:
    """A function that carries out effects, and kills this process at the one with the number or name `fatal`."""
    numbers = count(1)

    def carry_out(name: str, effect: Callable[[], Any]) -> Any:
        number = next(numbers)
        if last := fatal in (str(number), name):
            print(f"killed {moment} effect {number}: {name}", flush=True)
        if last and moment == "before":
            os.kill(os.getpid(), signal.SIGKILL)
        done = effect()
        if last and moment == "after":
            os.kill(os.getpid(), signal.SIGKILL)
        return done

    return carry_out


def watch(carry_out: Callable[[str, Callable[[], Any]], Any]) -> None:
    """Pass all effects of this process to `carry_out`."""
    send, ask = Api.send, RespTransport._ask_one

    def watched_send(self: Api, method: str, path: str, body: str = "", **options: Any) -> Any:
        def effect() -> Any:
            return send(self, method, path, body, **options)

        changes = method != "GET" and "dryRun" not in (options.get("query") or {}) and "/leases" not in path
        return carry_out(f"{method} {path}", effect) if changes else effect()

    def watched_ask(self: RespTransport, lane: Any, batch: Any, timeout: float) -> Any:
        def effect() -> Any:
            return ask(self, lane, batch, timeout)

        writes = [command for command in batch if not reads(command)]
        return carry_out(f"{lane[0]} {writes[0][:2]}", effect) if writes else effect()

    Api.send, RespTransport._ask_one = watched_send, watched_ask  # type: ignore[method-assign]


if __name__ == "__main__":
    watch(killing(sys.argv[1], sys.argv[2]))
    main(sys.argv[3:])
