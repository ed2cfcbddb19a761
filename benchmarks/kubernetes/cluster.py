"""Measures a cluster on Kubernetes: how fast it forms, and what a client notices of restarts and failures.

    sudo .venv/bin/python -m benchmarks.kubernetes.cluster [--rounds 3] [--forming] [--keep]

By hand, forming takes a StatefulSet and `--cluster create`. All ways use the same image and settings on the same
Kubernetes with three nodes, and take turns. The nodes have all images beforehand. An independent judge asks every server
to decide when the cluster is formed.
"""

from __future__ import annotations

import argparse
import math
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from itertools import islice
from pathlib import Path

from benchmarks.common import BenchmarkError, Spread, load, save, table, write_section
from benchmarks.judging import Judge
from tests.kit.kubernetes import cluster_for_tests
from tests.kit.pods.deployment import Pods, import_engine, lost_writes, pods_of, start_by_hand
from tests.kit.pods.helm import HELM, Release
from tests.kit.pods.tool_image import import_tool
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

OPEN = ("{password: {env: SHARDWRIGHT_PASSWORD}}", "{open: true}")
LIMIT = 45.0
"""Seconds to wait for a formed cluster."""
FORMED, DELETED = "from nothing to a formed cluster, s", "all pods deleted: until formed again, s"
Figures = Iterator[tuple[str, float]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3, help="runs of each way (default 3)")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    parser.add_argument("--forming", action="store_true", help="measure only the time to a formed cluster")
    options = parser.parse_args()
    if HELM is None:
        raise BenchmarkError("there is no helm in PATH")
    if options.forming and options.keep:
        parser.error("--keep needs all figures: leave out --forming")
    began = load()
    with cluster_for_tests() as cluster, tempfile.TemporaryDirectory() as directory:
        if cluster.lab is None:
            raise BenchmarkError("the image can't be given to the nodes of a cluster that somebody else runs")
        image = import_engine(cluster.lab, Path(directory))
        helm = partial(with_helm, import_tool(cluster.lab, Path(directory)))
        ways = {"shardwright": ours, "helm install": helm, "by hand": by_hand}
        found: dict[str, list[dict[str, float]]] = {way: [] for way in ways}
        for number in range(options.rounds):
            for way in ways if number % 2 == 0 else reversed(ways):
                space = f"bench-{number}-{way.split()[0]}"
                with pods_of(cluster.lab, Path(directory), image, space) as pods:
                    found[way].append(dict(islice(ways[way](pods), 1 if options.forming else None)))
                print(way, found[way][-1], flush=True)
                await_no_pods(pods)
    rows = [[name, *(cell(runs, name) for runs in found.values())] for name in found["shardwright"][0]]
    text = f"{options.rounds} rounds; load {began} at the start.\n\n{table(['', *ways], rows)}"
    print(text)
    if options.keep:
        runs = {w: [{n: None if math.isinf(v) else v for n, v in r.items()} for r in found[w]] for w in ways}
        save("kubernetes", {"load": began, "runs": runs})
        write_section("kubernetes", text)


def await_no_pods(pods: Pods) -> None:
    """Wait until the pods of a deleted namespace are gone. The namespace stays for half of their grace period."""
    wait_for(lambda: not pods.kubectl("get", "pods", "--output=name").strip(), limit=120)


def cell(runs: list[dict[str, float]], name: str) -> str:
    """One figure of all runs of one way."""
    if name not in runs[0]:
        return ""
    spread = Spread.of(run[name] for run in runs)
    return f"not within {LIMIT:.0f} s" if math.isinf(spread.least) else spread.text(2 if name.endswith(", s") else 0)


def ours(pods: Pods) -> Figures:
    """All figures of one cluster that shardwright deploys."""
    pods.write(OPEN)
    yield FORMED, until_formed(pods, lambda: pods.start("deploy"))
    yield "deploy with nothing to change, s", deploy(pods)
    pods.write(OPEN, ("settings: {", 'settings: {databases: "8", '))
    yield from noticed("rolling restart", pods.address(), lambda: deploy(pods))
    yield from noticed("drain of each node", pods.address(), pods.drain_each_node)
    deploy(pods)
    with writing(6379, None, pods.address(), pause=0) as told:
        time.sleep(1)
    yield DELETED, until_formed(pods, lambda: delete_all(pods))
    yield "all pods deleted: writes lost", lost_writes(pods.address(), told.acknowledged, None)
    deploy(pods)
    yield "node killed: until its slots are served again, s", without_a_node(pods)


def with_helm(tool_image: str, pods: Pods) -> Figures:
    """The figure of one cluster that the chart's reconciler deploys. The start of the reconciler is part of it."""
    pods.write(OPEN)
    release = Release(pods, tool_image)
    yield FORMED, until_formed(pods, lambda: release.start_with_values("install", "--wait"))


def by_hand(pods: Pods) -> Figures:
    """The figures of one cluster that is made by hand."""
    yield FORMED, until_formed(pods, lambda: start_by_hand(pods))
    yield DELETED, until_formed(pods, lambda: delete_all(pods))


def deploy(pods: Pods) -> float:
    """Deploy. Returns the seconds that it took."""
    began = time.monotonic()
    code, said = pods.run("deploy")
    if code:
        raise BenchmarkError(said)
    return time.monotonic() - began


def delete_all(pods: Pods) -> subprocess.Popen[str]:
    """Start to delete all pods."""
    words = pods.lab.kubectl_command(f"--namespace={pods.space}", "delete", "pods", "--all", "--wait=false")
    return subprocess.Popen(words, stdout=subprocess.PIPE, text=True)


def noticed(name: str, address: str, change: Callable[[], object]) -> Figures:
    """What a client notices that writes during a change."""
    with writing(6379, None, address, pause=0) as told:
        change()
    yield f"{name}: longest time without a write, s", told.gap
    yield f"{name}: failed calls", len(told.failed)
    yield f"{name}: writes lost", lost_writes(address, told.acknowledged, None)


def without_a_node(pods: Pods) -> float:
    """Kill the node of a primary. Returns the seconds until the other servers have three primaries and serve all."""
    nodes = pods.kubectl("get", "pods", "--output=jsonpath={.items[*].spec.nodeName}").split()
    placed = [*zip(nodes, pods.clients(None), strict=True)]
    node = max(node for node, client in placed if client.role()[0] == b"master")
    others = [client for at, client in placed if at != node]
    began = time.monotonic()
    pods.lab.stop(node)
    try:
        while time.monotonic() - began < LIMIT:
            states = {client.cluster("INFO")["cluster_state"] for client in others}
            if states == {"ok"} and sum(client.role()[0] == b"master" for client in others) == 3:
                return time.monotonic() - began
            time.sleep(0.05)
        return math.inf
    finally:
        pods.lab.start(node)


def until_formed(pods: Pods, start: Callable[[], subprocess.Popen[str]]) -> float:
    """The seconds from the start of a command until six new pods are one cluster. Infinite after `LIMIT`."""
    with new_addresses(pods) as addresses:
        began = time.monotonic()
        process = start()
        while not is_formed(addresses) and not process.poll() and time.monotonic() - began < LIMIT:
            time.sleep(0.05)
        seconds = time.monotonic() - began
    said = process.communicate(timeout=LIMIT)[0]
    if process.returncode:
        raise BenchmarkError(said)
    return seconds if seconds < LIMIT else math.inf


@contextmanager
def new_addresses(pods: Pods) -> Iterator[set[str]]:
    """Collect the addresses that pods get from now on. Polling with kubectl would take a core from the pods."""
    old = {"", *pods.kubectl("get", "pods", "--output=jsonpath={.items[*].status.podIP}").split()}
    servers = (f"--namespace={pods.space}", "get", "pods", "--selector=!shardwright/manages")
    words = (*servers, "--watch", r'--output=jsonpath={.status.podIP}{"\n"}')
    found: set[str] = set()
    with subprocess.Popen(pods.lab.kubectl_command(*words), stdout=subprocess.PIPE, text=True) as watch:

        def collect() -> None:
            for line in watch.stdout or ():
                found.update({line.strip()} - old)

        reader = threading.Thread(target=collect)
        reader.start()
        time.sleep(1)  # kubectl starts
        try:
            yield found
        finally:
            watch.kill()
            reader.join()


def is_formed(addresses: set[str]) -> bool:
    """Whether six servers are one cluster and serve all slots."""
    if len(addresses) < 6:
        return False
    try:
        with closing(Judge([(address, 6379) for address in [*addresses]], replicas=3)) as judge:
            return judge.formed()
    except OSError, KeyError:  # a server that is starting answers with an error
        return False


if __name__ == "__main__":
    main()
