"""Measures how fast a cluster under Helm heals when the node with two primaries and the reconciler dies for good.

    sudo .venv/bin/python -m benchmarks.kubernetes.dead_node [--rounds 3] [--keep]

The only command is the taint. The judge asks the status and every server.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from benchmarks.common import BenchmarkError, load, save, table, write_section
from benchmarks.kubernetes.cluster import Figures, cell
from tests.kit.kubernetes import cluster_for_tests
from tests.kit.pods.dead_node import (
    VALUES,
    confirming,
    dead,
    is_proved_without,
    is_spread,
    mark_out_of_service,
    move_reconciler_to_fullest_node,
    only_primaries_on,
    until,
)
from tests.kit.pods.deployment import import_engine, lost_writes, pods_of
from tests.kit.pods.helm import HELM, Release
from tests.kit.pods.tool_image import import_tool


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3, help="nodes to kill, one after the other (default 3)")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    if HELM is None:
        raise BenchmarkError("there is no helm in PATH")
    began = load()
    with cluster_for_tests() as cluster, tempfile.TemporaryDirectory() as directory:
        if cluster.lab is None:
            raise BenchmarkError("the nodes of a cluster that somebody else runs can't be killed")
        image, tool = import_engine(cluster.lab, Path(directory)), import_tool(cluster.lab, Path(directory))
        with pods_of(cluster.lab, Path(directory), image, "dead-node") as pods:
            release = Release(pods, tool)
            release.run("install", **VALUES)
            rounds = [dict(outage(release)) for _ in range(options.rounds)]
            release.uninstall()
    rows = [[name, cell(rounds, name)] for name in rounds[0]]
    text = f"{options.rounds} rounds; load {began} at the start.\n\n{table(['', 'reconciler'], rows)}"
    print(text)
    if options.keep:
        save("dead-node", {"load": began, "reconciler": rounds})
        write_section("dead-node", text)


def outage(release: Release) -> Figures:
    """Kill the reconciler's node, taint it, and bring it back after the proof."""
    pods = release.pods
    node = move_reconciler_to_fullest_node(release)
    with confirming(pods) as writes:
        with ExitStack() as down:
            with only_primaries_on(pods, node):
                down.enter_context(dead(pods, node))
            mark_out_of_service(pods, node)
            tainted = time.monotonic()
            until(release, lambda: is_proved_without(release, node), "a proof without the node")
            proved = time.monotonic()
            until(release, lambda: writes.times[-1] > proved, "a write")
            _, resumed = writes.longest_gap
        returned = time.monotonic()
        until(release, lambda: is_spread(release), "two pods on each node")
        spread = time.monotonic()
    yield "from the taint until writes resume, s", resumed - tainted
    yield "from the taint until `Proved` with all replicas, s", proved - tainted
    yield "from the node's return until it has a primary and a replica, s", spread - returned
    yield "confirmed writes", len(writes.confirmed)
    yield "confirmed writes lost", lost_writes(pods.address(), writes.confirmed)


if __name__ == "__main__":
    main()
