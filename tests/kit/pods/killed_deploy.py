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

from tests.kit.failures.effects import Request, watch_api, watch_servers

from shardwright.frontends.cli import main

MOMENTS = ("before", "after")


def killing(fatal: str, moment: str) -> Callable[[Request], Any]:
    """A function that sends requests, and kills this process at the effect with the number or name `fatal`."""
    numbers = count(1)

    def handle(request: Request) -> Any:
        if not request.effect:
            return request.send()
        number = next(numbers)
        if last := fatal in (str(number), request.effect):
            print(f"killed {moment} effect {number}: {request.peer} {request.effect}", flush=True)
        if last and moment == "before":
            os.kill(os.getpid(), signal.SIGKILL)
        done = request.send()
        if last and moment == "after":
            os.kill(os.getpid(), signal.SIGKILL)
        return done

    return handle


if __name__ == "__main__":
    handler = killing(sys.argv[1], sys.argv[2])
    watch_api(handler)
    watch_servers(handler)
    main(sys.argv[3:])
