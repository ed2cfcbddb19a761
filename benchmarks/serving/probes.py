"""Measures the CPU of idle containers, beside the same containers with probes that do nothing.

    sudo .venv/bin/python -m benchmarks.serving.probes [--modes standalone] [--images bundled] [--rounds 3] [--keep]

Each side is a deployment in its own namespace. All sides are measured during the same seconds.
"""

from __future__ import annotations

import argparse
import json
import os
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from benchmarks.common import BenchmarkError, Spread, load, save, table, write_section
from benchmarks.serving.usage import container_cpu
from tests.kit.kubernetes import KubernetesLab, cluster_for_tests
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.pods.official_images import import_stand_in
from tests.kit.projects.environments import SHARDWRIGHT

MODES = {"standalone": "mode: standalone", "sentinel": "mode: sentinel", "cluster": "replicas: 0"}
IMAGES = ("bundled", "debian", "alpine")
OURS, EMPTY = "shardwright", "empty probes"
SECONDS = 10
"""Of a round: one liveness probe and two readiness probes."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--modes", nargs="+", choices=[*MODES], default=[*MODES])
    parser.add_argument("--images", nargs="+", choices=IMAGES, default=IMAGES[:1])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--peer", type=Path, help="another checkout with its own .venv")
    parser.add_argument("--keep", action="store_true", help="write results and the page")
    options = parser.parse_args()
    programs = {EMPTY: SHARDWRIGHT, OURS: SHARDWRIGHT}
    if options.peer:
        programs["peer"] = options.peer.resolve() / ".venv/bin/shardwright"
    began, runs, rows = load(), {}, []
    with cluster_for_tests() as cluster, tempfile.TemporaryDirectory() as directory:
        if cluster.lab is None:
            raise BenchmarkError("the image can't be given to the nodes of a cluster that somebody else runs")
        for system in options.images:
            if system == "bundled":
                image = import_engine(cluster.lab, Path(directory))
            else:
                image = import_stand_in(cluster.lab, Path(directory), system)
            for mode in options.modes:
                millicores = runs[f"{mode}, {system}"] = measure(cluster.lab, image, mode, programs, options.rounds)
                ratio = Spread.of(ours / empty for ours, empty in zip(millicores[OURS], millicores[EMPTY], strict=True))
                rows.append([mode, system, *(Spread.of(one).text() for one in millicores.values()), ratio.text()])
                print(*rows[-1], sep="; ", flush=True)
    heads = ["mode", "image", *programs, f"{OURS} / empty"]
    text = f"Millicores; {options.rounds} rounds of {SECONDS} s; load {began} at the start.\n\n{table(heads, rows)}"
    print(text)
    if options.keep:
        save("probes", {"load": began, "millicores": runs})
        write_section("probes", text)


def measure(
    lab: KubernetesLab, image: str, mode: str, programs: dict[str, Path], rounds: int
) -> dict[str, list[float]]:
    """The mean millicores of the servers' containers, for each side and round."""
    with ExitStack() as stack:
        servers = {}
        for side, program in programs.items():
            pods = deployed_pods(stack, lab, image, mode, program)
            names = pods.endpoints()
            if side == EMPTY:
                empty_probes(pods, names)
            servers[side] = [pods.pid(name) for name in names]
        time.sleep(5)  # the guard of a new server ends its work
        millicores: dict[str, list[float]] = {side: [] for side in servers}
        for _ in range(rounds):
            before = {side: sum(map(container_cpu, pids)) for side, pids in servers.items()}
            time.sleep(SECONDS)
            for side, pids in servers.items():
                cpu_seconds = sum(map(container_cpu, pids)) - before[side]
                millicores[side].append(1000 * cpu_seconds / SECONDS / len(pids))
    return millicores


def deployed_pods(stack: ExitStack, lab: KubernetesLab, image: str, mode: str, program: Path = SHARDWRIGHT) -> Pods:
    """Deploy with default settings to a new namespace, which `stack` deletes, also after an error."""
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    space = f"bench-{os.urandom(3).hex()}"
    stack.callback(lab.kubectl, "delete", "namespace", space, "--wait=false", "--ignore-not-found")
    pods = stack.enter_context(pods_of(lab, directory, image, space))
    pods.write(
        ('settings: {cluster-node-timeout: "5000"}', MODES[mode]),
        ('persistence: {aof: false, save: ["3600 1"]}', ""),
        ("  storage:", "  networkPolicy: false\n  storage:"),  # the lab enforces none; a peer knows this field, too
        trusted=False,
    )
    deploy = pods.start_program([str(program)], "deploy")
    stack.callback(deploy.kill)
    output, _ = deploy.communicate(timeout=600)
    if deploy.returncode:
        raise BenchmarkError(output)
    return pods


def empty_probes(pods: Pods, names: set[str]) -> None:
    """Replace the pods by ones whose probes run `true`."""
    probe = {"exec": {"command": ["true"]}}
    container = {"name": "server", "livenessProbe": probe, "readinessProbe": probe}
    patch = json.dumps({"spec": {"template": {"spec": {"containers": [container]}}}})
    pods.kubectl("patch", *pods.kubectl("get", "statefulsets", "--output=name").split(), f"--patch={patch}")
    pods.kubectl("delete", "pod", *names)
    for condition in ("create", "condition=Ready"):
        for name in names:
            pods.kubectl("wait", f"pod/{name}", f"--for={condition}", "--timeout=55s")


if __name__ == "__main__":
    main()
