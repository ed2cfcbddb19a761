"""The main operations on pods, and their writes to the API in short."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from itertools import groupby
from typing import NamedTuple

from tests.kit.fake_kubernetes.api import Write
from tests.kit.fake_kubernetes.runs import MODES, Deployment, deployed

from shardwright.errors import ShardwrightError
from shardwright.model.run import Command

RESTARTS = ("restarts-without-replica",)
IMAGE = {"kubernetes": {"image": "valkey/valkey:9.1"}}
LIVE = {"settings": {"timeout": 300}}
MORE_MEMORY = {"kubernetes": {"resources": {"limits": {"memory": "4Gi"}}}, "settings": {"maxmemory": "2400mb"}}
LESS_MEMORY = {"kubernetes": {"resources": {"limits": {"memory": "512Mi"}}}, "settings": {"maxmemory": "300mb"}}
PASSWORD = {"security": {"password": {"env": "NEXT"}, "previous": {"env": "PASSWORD"}}}
LARGER = {"cluster": {"shards": 4}, "sentinel": {"replicas": 4}, "standalone": {"mode": "sentinel", "replicas": 2}}
TLS, EXPORTER = {"tls": True}, {"exporter": {"image": "exporter:1"}}
HAPROXY = {"haproxy": {"image": "haproxy:3"}}
OUTER = {"kubernetes": {"expose": {"type": "LoadBalancer", "sourceRanges": ["192.0.2.0/24"]}}}
ORPHAN = {"propagationPolicy": "Orphan"}
_REPLICATED = ("cluster", "sentinel", "two-copies")
_OF_THE_SERVER = ("resourceVersion", "generation", "managedFields")


class Operation(NamedTuple):
    """`play` gets the result of `start`, which is a function of the mode."""

    play: Callable[[Deployment], object]
    start: Callable[[str], Deployment] = deployed
    modes: tuple[str, ...] = tuple(MODES)


def with_all_parts(mode: str) -> dict:
    """TLS, sidecars and outer Services."""
    return TLS | EXPORTER | OUTER | (HAPROXY if MODES[mode].get("mode") == "sentinel" else {})


def _without(*kinds: str) -> Callable[[str], Deployment]:
    def start(mode: str) -> Deployment:
        deployment = deployed(mode)
        for kind in kinds:
            deployment.api.delete(kind, max(deployment.api.objects[kind].keys() - {"cache.key-counts"}), ORPHAN)
        return deployment

    return start


def _with_down_pod(mode: str) -> Deployment:
    deployment = deployed(mode)
    deployment.kubernetes.crash(deployment.kubernetes.replica())
    return deployment


def _with_lost_node(mode: str) -> Deployment:
    deployment = deployed(mode)
    kubernetes = deployment.kubernetes
    kubernetes.lose_node(kubernetes.members[kubernetes.replica()]["spec"]["nodeName"], fenced=True)
    return deployment


def _stop_and_start(deployment: Deployment) -> object:
    deployment.run(Command.STOP, allow=("stops-servers",))
    return deployment.run(Command.START)


def _remove_and_deploy(deployment: Deployment) -> object:
    deployment.run(Command.REMOVE, allow=("stops-servers",))
    deployment.clock.sleep(5)
    return deployment.deploy()


OPERATIONS = {
    "first deploy": Operation(Deployment.deploy, Deployment),
    "no change": Operation(Deployment.deploy),
    "preview": Operation(lambda one: one.deploy(IMAGE | LIVE, dry=True, allow=RESTARTS)),
    "live setting": Operation(lambda one: one.deploy(LIVE)),
    "no append-only file": Operation(
        lambda one: one.deploy({"persistence": {"aof": False}}, allow=("shortens-durability",))
    ),
    "new password": Operation(lambda one: one.deploy(PASSWORD)),
    "new label": Operation(lambda one: one.deploy({"kubernetes": {"labels": {"team": "shop"}}})),
    "new image": Operation(lambda one: one.deploy(IMAGE, allow=RESTARTS)),
    "more memory": Operation(lambda one: one.deploy(MORE_MEMORY, allow=RESTARTS)),
    "less memory": Operation(lambda one: one.deploy(LESS_MEMORY, allow=RESTARTS)),
    "larger volumes": Operation(lambda one: one.deploy({"kubernetes": {"storage": {"size": "20Gi"}}})),
    "grow": Operation(lambda one: one.deploy(LARGER[one.mode], allow=RESTARTS), modes=tuple(LARGER)),
    "shrink": Operation(
        lambda one: one.deploy(MODES[one.mode]), lambda mode: deployed(mode, LARGER[mode]), ("cluster", "sentinel")
    ),
    "deleted objects": Operation(Deployment.deploy, _without("Service", "ConfigMap", "StatefulSet")),
    "down pod": Operation(lambda one: one.deploy({"kubernetes": {"labels": {"team": "shop"}}}), _with_down_pod),
    "skipped pod": Operation(lambda one: one.deploy(LIVE, allow=("skips-down-members",)), _with_down_pod, _REPLICATED),
    "lost node": Operation(lambda one: one.reconcile(), _with_lost_node, _REPLICATED),
    "restart": Operation(lambda one: one.run(Command.RESTART, allow=RESTARTS)),
    "stop and start": Operation(_stop_and_start),
    "remove and deploy": Operation(_remove_and_deploy),
    "reconciler": Operation(lambda one: one.reconcile(LIVE), _without("PodDisruptionBudget")),
}


def play(operation: Operation, mode: str) -> tuple[Deployment, str]:
    """Returns the deployment, and how the operation has ended."""
    deployment = operation.start(mode)
    try:
        outcome = operation.play(deployment)
    except ShardwrightError as error:
        return deployment, f"fails with {error.code}"
    if outcome.report is None:
        return deployment, "ends"
    return deployment, "proved" if outcome.report.healthy else "not healthy"


def in_short(writes: Iterable[Write]) -> list[str]:
    """A line for each request. Successive ones that differ only in their object share a line."""
    lines = []
    for (verb, kind, what), same in groupby(writes, lambda write: (write.verb, write.kind, _content(write))):
        names = " ".join(re.sub(r"-[0-9a-f]{6}$", "-*", write.name) for write in same)
        lines.append(f"{verb} {kind} {names}: {what}".removesuffix(": "))
    return lines


def _content(write: Write) -> str:
    """It leaves out what tests/golden has elsewhere, or what differs from run to run."""
    if write.name == "cache.key-counts" or write.verb == "create":
        return ""
    if write.verb == "apply":
        return ", ".join(_changes("", write.before, write.after)) if write.before else "new"
    body = re.sub(r'"(uid-\d+|[0-9a-f]{32}|\d+,\d+[,\d]*)"', "*", write.body)
    body = re.sub(r'"argocd.argoproj.io/sync-options.*"disabled"|"managedFields".*\]', "...", body)
    body = re.sub(r"(-shard-\d|-server|-sentinel)-[0-9a-f]{8}", r"\1-*", body)
    body = re.sub(r'"labels": {("[^}]*)}', lambda labels: f"labels: {', '.join(sorted(labels[1].split(', ')))}", body)
    return re.sub('"metadata": |"labels": {}, |["{}]', "", body)


def _changes(path: str, old: object, new: object) -> Iterator[str]:
    if old == new:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for name in sorted({*old, *new}.difference(_OF_THE_SERVER)):
            yield from _changes(name, old.get(name), new.get(name))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for pair in zip(old, new, strict=True):
            yield from _changes(path, *pair)
    elif path.endswith(".conf") and old and new and "\n" in old:
        lines = [line for line in new.splitlines() if line not in old.splitlines()]
        yield f"{path} [{'; '.join(lines)}]"
    elif isinstance(new, str | int) and len(str(new)) < 40:
        yield f"{path}={new}"
    else:
        yield f"{'-' if new is None else '+' if old is None else ''}{path}"
