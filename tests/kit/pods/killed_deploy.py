"""Runs `shardwright`, and kills it right after one of its effects on Kubernetes.

    python -m tests.kit.pods.killed_deploy PATTERN ARGUMENTS...

An effect is a request that changes an object, or a batch of commands that changes one server. The first one whose
name matches the pattern is the last. Requests for the lock don't count. A run without such an effect ends normally.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable
from fnmatch import fnmatchcase
from typing import Any

from tests.kit.failures.effects import Request, watch_api, watch_servers

from shardwright.frontends.cli import main


def killing(pattern: str) -> Callable[[Request], Any]:
    """A function that sends requests, and kills this process after the first effect that matches `pattern`."""

    def handle(request: Request) -> Any:
        done = request.send()
        if fnmatchcase(request.effect, pattern):
            print(f"killed after {request.peer} {request.effect}", flush=True)
            os.kill(os.getpid(), signal.SIGKILL)
        return done

    return handle


if __name__ == "__main__":
    handler = killing(sys.argv[1])
    watch_api(handler)
    watch_servers(handler)
    main(sys.argv[2:])
