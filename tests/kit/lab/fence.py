"""Keeps the addresses of labs away from the default route.

A lab's routes go with its bridge, so a late ssh or Redis client would send its password to whoever has that address
elsewhere. A fence is an `unreachable` route to the lab's addresses. It ranks below the routes of a lab that runs.
It is raised before the lab starts, and stays when the lab ends: nobody can know when its last client has ended.
"""

from __future__ import annotations

import json
import sys
from ipaddress import IPv4Network

from tests.kit.lab.common import run

METRIC = 0x53000000
"""Tells fences from the routes of others."""
NOTICE = (
    "Labs add `unreachable` routes for their addresses, which stay until this machine restarts. "
    "To remove them earlier: python3 -m tests.kit.lab unfence"
)


def put_up(addresses: str) -> None:
    """Fence a range of addresses. Call it before anything has one of them."""
    if not fences():
        print(NOTICE, file=sys.stderr, flush=True)
    run("ip", "route", "replace", "unreachable", addresses, "metric", str(METRIC))


def take_down(addresses: str) -> None:
    """Remove one fence."""
    run("ip", "route", "delete", "unreachable", addresses, "metric", str(METRIC))


def fences() -> list[str]:
    """The fenced ranges."""
    return [route["dst"] for route in _routes() if _is_fence(route)]


def routed_networks() -> list[IPv4Network]:
    """The ranges that a new lab must avoid: all with a route of their own. It may use those behind a fence."""
    routes = [route for route in _routes() if route.get("dst", "default") != "default" and not _is_fence(route)]
    return [IPv4Network(route["dst"], strict=False) for route in routes]


def _routes() -> list[dict]:
    return json.loads(run("ip", "-json", "-4", "route", "show", "table", "all").stdout)


def _is_fence(route: dict) -> bool:
    return route.get("type") == "unreachable" and route.get("metric") == METRIC
