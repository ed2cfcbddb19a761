"""Keeps the clients of a lab on this machine after the lab is gone.

A lab's routes go with its bridge, so a late ssh or kubectl would follow the default route. A fence is an `unreachable`
route to the lab's addresses. It ranks below the routes of a lab that runs. A small process, the keeper, deletes it when
the last client has ended. Clients are this process, what it has started since `mark_clients`, and whatever was
connected to the lab.

The mark is a value of the limit on file locks, which Linux does not enforce. Unlike a variable, a parent or a session,
it survives `env -i`, a daemon's fork and `setsid`.
"""

from __future__ import annotations

import json
import os
import re
import resource
import signal
import subprocess
import sys
import time
from contextlib import suppress
from functools import cache
from ipaddress import IPv4Network
from pathlib import Path

from tests.kit.lab.common import run

RLIMIT_LOCKS = 10
BASE = 0x53000000
"""A mark is this plus the ID of the process that set it. A fence's metric is this plus the ID of its keeper."""
OURS = range(BASE, BASE + (1 << 22))


def mark_clients() -> int:
    """Mark this process, and all that it starts from now on. Returns the mark. An inherited one stays."""
    mark, hard_limit = resource.getrlimit(RLIMIT_LOCKS)
    if mark not in OURS:
        mark = BASE + os.getpid()
        with suppress(ValueError):  # under a lower hard limit, only connected clients are found
            resource.setrlimit(RLIMIT_LOCKS, (mark, hard_limit))
    return mark


def has_mark(process: Path, mark: int) -> bool:
    """Whether the process with this directory in /proc has the mark. Raises `OSError` if it has ended."""
    return bool(re.search(rf"file locks +{mark} ", (process / "limits").read_text()))


def put_up(addresses: str) -> None:
    """Fence a range of addresses. Call it while its clients are still connected."""
    if _keeper().poll() is not None:
        _keeper.cache_clear()
    keeper = _keeper()
    connections = run("ss", "-Htunp", "dst", addresses).stdout
    print(*re.findall(r"pid=(\d+)", connections), file=keeper.stdin, flush=True)
    run("ip", "route", "replace", "unreachable", addresses, "metric", str(BASE + keeper.pid))
    # A keeper that got SIGKILL could not clean up.
    for metric in {route["metric"] for route in _routes() if _is_fence(route)}:
        if not Path(f"/proc/{metric - BASE}/cwd").exists():
            _take_down(metric)


def routed_networks() -> list[IPv4Network]:
    """The ranges that a new lab must avoid: all with a route of their own. It may use those behind a fence."""
    routes = [route for route in _routes() if route.get("dst", "default") != "default" and not _is_fence(route)]
    return [IPv4Network(route["dst"], strict=False) for route in routes]


def _routes() -> list[dict]:
    return json.loads(run("ip", "-json", "-4", "route", "show", "table", "all").stdout)


def _is_fence(route: dict) -> bool:
    return route.get("type") == "unreachable" and route.get("metric", 0) in OURS


def _take_down(metric: int) -> None:
    for route in _routes():
        if _is_fence(route) and route["metric"] == metric:
            run("ip", "route", "delete", "unreachable", route["dst"], "metric", str(metric), check=False)


@cache
def _keeper() -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-c", f"from {__name__} import keep; keep({mark_clients()})"],
        cwd=Path(__file__).parents[3],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        text=True,
        start_new_session=True,
    )


def keep(mark: int) -> None:
    """The keeper's work. Its input has the IDs of connected processes, and ends with the process that started it."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    os.chdir("/")
    # With the mark, two keepers would wait for each other.
    _, hard_limit = resource.getrlimit(RLIMIT_LOCKS)
    resource.setrlimit(RLIMIT_LOCKS, (hard_limit, hard_limit))
    try:
        connected = set(sys.stdin.read().split())
        # No time limit: a client can send as long as it lives, and nothing waits for the keeper.
        while _has_client(mark, connected):
            time.sleep(0.5)
    finally:
        _take_down(BASE + os.getpid())


def _has_client(mark: int, connected: set[str]) -> bool:
    network = os.readlink("/proc/self/ns/net")
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended
            if os.readlink(process / "ns/net") != network:
                continue
            if process.name in connected or has_mark(process, mark):
                return True
    return False
