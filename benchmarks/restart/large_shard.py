"""Restarts the primary of a real shard of some GB, and of the tests' emulation of it, and compares what both go through.

    python -m benchmarks.restart.large_shard [--gigabytes 3] [--engine redis-7.0] [--keep]

The emulated shard has small keys, and sleeps after each. It gets the times that the real one took to send and to load
its copy. The benchmark needs three times the data in memory, and five times on the disk.
"""

from __future__ import annotations

import argparse
import os
import tempfile
import time
from collections import defaultdict
from functools import partial
from pathlib import Path
from typing import Any

import redis
from benchmarks import common
from tests.kit.conditions.slow_shards import BALLAST, KEYS, rewrite_at_once
from tests.kit.conditions.table import Condition, slow
from tests.kit.conditions.under_condition import Deployment, under
from tests.kit.repeating import repeating

RECEIVES, LOADS = "receives its copy", "loads its copy"
SETTINGS = {"rdbcompression": "no", "auto-aof-rewrite-percentage": 0, "maxmemory": 0}
PERSISTENCE = {"save": ["3600 1"]}


def fill(gigabytes: float, primary: redis.Redis) -> None:
    """Write as many keys as the emulation has, if this is their primary."""
    value = os.urandom(round(gigabytes * 1e9 / KEYS))
    try:
        primary.exists(BALLAST)
    except redis.ResponseError:
        return
    for first in range(0, KEYS, 100):
        primary.mset({f"{BALLAST}{n}": value for n in range(first, first + 100)})
        primary.wait(1, 20_000)


def state_of(server: redis.Redis) -> str:
    """What the server does; empty if it only serves."""
    try:
        info = server.info()
    except redis.RedisError:
        return "is down"
    if info["loading"]:
        return LOADS if info.get("master_sync_in_progress") else "loads its data"
    if info.get("master_link_status") == "down":
        return RECEIVES
    return "writes its append-only file" if info["aof_rewrite_in_progress"] else ""


def restart(made: Deployment) -> dict[str, Any]:
    """Restart the large primary under a writer. Returns the seconds of each state, in their order."""
    port = made.largest_shard()[0]
    seconds: dict[str, float] = defaultdict(float)
    began = looked = time.monotonic()
    slowest = 0.0

    def look() -> None:
        nonlocal looked, slowest
        asked = time.monotonic()
        state = state_of(made.at(port))
        now = time.monotonic()
        seconds[state] += now - looked
        looked, slowest = now, max(slowest, now - asked)

    with made.writing(), repeating(look, pause=0.1, limit=60):
        result = made.must("restart", ".", f"here:{port}")
    whole = time.monotonic() - began
    made.assert_kept()
    print(result.err)
    states = {state: round(length, 1) for state, length in seconds.items() if state}
    return {"states": states, "whole run": round(whole, 1), "slowest answer": round(slowest, 1)}


def main() -> None:
    """Measure both, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gigabytes", type=float, default=3)
    parser.add_argument("--engine", default="redis-7.0", help="or valkey")
    parser.add_argument("--keep", action="store_true", help="write the results to benchmarks/")
    options = parser.parse_args()
    deployed = partial(under, engine=options.engine, persistence=PERSISTENCE)
    with tempfile.TemporaryDirectory() as directory:
        with deployed(Condition(partial(fill, options.gigabytes), SETTINGS), Path(directory, "real")) as made:
            rewrite_at_once(made.at(made.largest_shard()[0]))
            real = restart(made)
        emulation = slow(save=real["states"][RECEIVES], load=real["states"][LOADS])
        with deployed(emulation, Path(directory, "emulated")) as made:
            emulated = restart(made)
    runs = (real, emulated)
    states = real["states"] | emulated["states"]
    rows = [[f"the server {state}", *(str(run["states"].get(state, "-")) for run in runs)] for state in states]
    rows += [[name, *(str(run[name]) for run in runs)] for name in ("slowest answer", "whole run")]
    table = common.table(["seconds", f"{options.gigabytes:g} GB", "emulated"], rows)
    text = f"One round; {options.engine}, {common.machine()['cpu']}, load {common.load()}.\n\n{table}"
    print(text)
    if options.keep:
        common.save("large_shard", {**vars(options), "load": common.load(), "real": real, "emulated": emulated})
        common.write_section("large-shard", text)


if __name__ == "__main__":
    main()
