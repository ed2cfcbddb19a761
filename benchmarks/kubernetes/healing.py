"""Measures how fast a cluster on Kubernetes heals with nobody running a command, and what its reconciler costs.

    sudo .venv/bin/python -m benchmarks.kubernetes.healing [--rounds 3] [--idle 330] [--keep]

The peer is a person who runs `shardwright deploy` as soon as the old pod is gone. Both ways have the same judge, which
asks every server.
"""

from __future__ import annotations

import argparse
import os
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime
from pathlib import Path

from benchmarks.common import BenchmarkError, load, save, table, write_section
from benchmarks.kubernetes.cluster import OPEN, Figures, cell, deploy, noticed
from tests.kit.kubernetes import cluster_for_tests
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.pods.helm import HELM, Release
from tests.kit.pods.reconciling import is_healed, lose_volume, members, new_clients
from tests.kit.pods.tool_image import import_tool

LIMIT = 180.0
REST = 10.0
"""Seconds between two faults."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3, help="faults of each kind (default 3)")
    parser.add_argument("--idle", type=int, default=330, help="seconds at rest (default 330: one deploy by the timer)")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    if HELM is None:
        raise BenchmarkError("there is no helm in PATH")
    began = load()
    with cluster_for_tests() as cluster, tempfile.TemporaryDirectory() as directory:
        if cluster.lab is None:
            raise BenchmarkError("the image can't be given to the nodes of a cluster that somebody else runs")
        image, tool = import_engine(cluster.lab, Path(directory)), import_tool(cluster.lab, Path(directory))
        with pods_of(cluster.lab, Path(directory), image, "healing") as pods:
            pods.write(OPEN)
            release = Release(pods, tool)
            release.run("install")
            alone = [dict(faults(pods, lambda: until_proved(release))) for _ in range(options.rounds)]
            once = dict((*changes(pods, release), *at_rest(pods, options.idle)))
            release.uninstall()
            by_hand = [dict(faults(pods, lambda: deploy(pods))) for _ in range(options.rounds)]
    rows = [[name, cell(alone, name), cell(by_hand, name)] for name in alone[0]]
    rows += [[name, f"{value:.2f}" if isinstance(value, float) else str(value), ""] for name, value in once.items()]
    text = f"{options.rounds} rounds; load {began} at the start.\n\n{table(['', 'reconciler', 'deploy at once'], rows)}"
    print(text)
    if options.keep:
        save("healing", {"load": began, "reconciler": alone, "deploy at once": by_hand, "once": once})
        write_section("healing", text)


def faults(pods: Pods, react: Callable[[], object]) -> Figures:
    """Delete the pod of a primary, with and without its volume. The time counts from the start of the new pod."""
    for name, fault in (
        ("volume lost", lose_volume),
        ("pod deleted", lambda _, pod: pods.kubectl("delete", "pod", pod)),
    ):
        time.sleep(REST)
        victim = min(pod for pod, one in members(pods, None).items() if one["role"] == "master")
        with ThreadPoolExecutor(1) as background, new_clients(pods, None) as errors:
            fault(pods, victim)
            reaction = background.submit(react)
            healed = until_healed(pods)
        reaction.result()
        started = pods.kubectl("get", "pod", victim, "--output=jsonpath={.status.startTime}")
        yield (
            f"{name}: until replicas are in step and primaries spread, s",
            healed - datetime.fromisoformat(started).timestamp(),
        )
        yield f"{name}: new clients", len(errors)
        yield f"{name}: new clients that failed", sum(error is not None for error in errors)
        print(name, {*errors}, flush=True)


def until_proved(release: Release) -> None:
    """Wait for the end of the reconciler's next deploy, so that the next fault finds it at rest."""
    began, old = time.monotonic(), release.status()["updated"]
    while (status := release.status())["phase"] != "Proved" or status["updated"] == old:
        if time.monotonic() - began > LIMIT:
            raise BenchmarkError(release.troubles())
        time.sleep(5)


def until_healed(pods: Pods) -> float:
    """The time when the judge finds the cluster healed, in seconds since 1970."""
    began = time.monotonic()
    while not is_healed(members(pods, None)):
        if time.monotonic() - began > LIMIT:
            raise BenchmarkError(f"not healed within {LIMIT:.0f} s")
        time.sleep(0.5)
    return time.time()


def changes(pods: Pods, release: Release) -> Figures:
    """What a client notices while the reconciler restarts all pods, and while it runs beside drains."""

    def drain() -> None:
        pods.drain_each_node()
        until_healed(pods)

    pods.write(OPEN, ("settings: {", 'settings: {databases: "8", '))
    yield from noticed("rolling restart by helm upgrade", pods.address(), lambda: release.run("upgrade"))
    yield from noticed("drain of each node", pods.address(), drain)


def at_rest(pods: Pods, seconds: int) -> Figures:
    """Processor time and memory of the reconciler's process, by the kernel's account."""
    pods.kubectl("rollout", "status", "deployment/cache-reconciler", "--timeout=55s")
    time.sleep(REST)
    process = reconciler_process(pods)

    def ticks() -> int:
        return sum(map(int, (process / "stat").read_text().rpartition(") ")[2].split()[11:13]))

    before = ticks()
    time.sleep(seconds)
    yield f"at rest for {seconds} s: % of a core", 100 * (ticks() - before) / os.sysconf("SC_CLK_TCK") / seconds
    peak = next(line for line in (process / "status").read_text().splitlines() if line.startswith("VmHWM"))
    yield "most memory since its start, MB", round(int(peak.split()[1]) * 1024 / 1e6)


def reconciler_process(pods: Pods) -> Path:
    path = "--output=jsonpath={.items[0].status.containerStatuses[0].containerID}"
    container = pods.kubectl("get", "pods", "--selector=shardwright/manages", path).rpartition("/")[2]
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if container in (process / "cgroup").read_text():
                return process
    raise BenchmarkError("the reconciler has no process on this machine")


if __name__ == "__main__":
    main()
