"""Verbs and the reconciler's loop on the Kubernetes in memory. They run in this process, on virtual time.

The time that the fakes take is counted apart, as that of the servers. Idle time is what the run sleeps on the virtual clock.
"""

from __future__ import annotations

import gc
import json
import os
import random
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial, wraps
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

from benchmarks.breadth.deployment import Size
from benchmarks.breadth.meter import Figures, peak_memory
from benchmarks.common import BenchmarkError
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.transport import FakeTransport
from tests.kit.fake_kubernetes.api import FakeApi
from tests.kit.fake_kubernetes.controllers import FakeKubernetes
from tests.kit.fake_kubernetes.runs import PASSWORDS, Deployment
from tests.kit.fake_kubernetes.stepped_reconciler import stepped_reconciler

from shardwright.app.reconcile.observer import ASK_EVERY
from shardwright.errors import ShardwrightError
from shardwright.model.run import Command

MEMORY = "memory"
INTERVAL = 5
"""Seconds between two deploys of the reconciler. The fakes would take minutes to play the default pause of 300."""
REST = 20
_FAKES = (
    (FakeApi, "answer"),
    (FakeKubernetes, "output"),
    (FakeKubernetes, "script"),
    (FakeTransport, "ask"),
    (VirtualClock, "run_until"),
)


class Pods:
    """A cluster in pods. It is deployed when a case first needs it."""

    def __init__(self, size: Size, seed: int) -> None:
        self.size, self._seed = size, seed
        self._deployed: Deployment | None = None

    def new(self) -> Deployment:
        """An empty namespace, in place of the last one."""
        self._deployed = Deployment("cluster", {"shards": self.size.servers // 2})
        return self._deployed

    def filled(self) -> Deployment:
        """A proved cluster with keys."""
        deployment = self._deployed or self.new()
        if not deployment.kubernetes.members:
            _prove(deployment, Command.DEPLOY)
        draw = random.Random(self._seed)
        deployment.write_keys({f"key:{number}": draw.randbytes(50).hex() for number in range(self.size.keys)})
        return deployment


Work = Callable[[], object]


@dataclass(frozen=True)
class InMemory:
    """One row of the table. `prepare` yields the deployment and the work to time, and checks the result afterwards."""

    verb: str
    note: str
    prepare: Callable[[Pods], Iterator[tuple[Deployment, Work]]]
    front_ends = (MEMORY,)
    peer = None

    @property
    def name(self) -> str:
        """Its name in the table, and on the command line."""
        return f"{self.verb}, {self.note}" if self.note else self.verb

    def measure(self, pods: Pods, _front_end: str) -> Figures:
        """Run it once. Raises `BenchmarkError` if it fails."""
        try:
            with contextmanager(self.prepare)(pods) as (deployment, work):
                return _measured(deployment, work)
        except ShardwrightError as error:
            raise BenchmarkError(str(error)) from error


def first_deploy(pods: Pods) -> Iterator[tuple[Deployment, Work]]:
    deployment = pods.new()
    yield deployment, partial(_prove, deployment, Command.DEPLOY)


def verb(command: Command, pods: Pods) -> Iterator[tuple[Deployment, Work]]:
    deployment = pods.filled()
    yield deployment, partial(_prove, deployment, command)


def reconciler(pods: Pods, *, is_at_rest: bool) -> Iterator[tuple[Deployment, Work]]:
    """After its first proof: `REST` seconds without a deploy, or `Size.runs` deploys by its timer."""
    deployment, log = pods.filled(), list[str]()
    clock = deployment.clock
    wanted = 0 if is_at_rest else max(1, pods.size.runs)

    def deploys() -> int:
        return sum(line.startswith("deploy, because") for line in log)

    def work() -> None:
        end = clock.now() + REST * (wanted + 1)
        while clock.now() < end and (is_at_rest or deploys() < wanted):
            deployment.api.reads.clear()  # the fake's lists would look like a leak
            deployment.api.writes.clear()
            observer.follow_roles()
            for _ in range(int(ASK_EVERY)):  # a step pauses for a second
                loop._step()

    with ExitStack() as opened:
        file = Path(opened.enter_context(tempfile.TemporaryDirectory()), "cluster.yml")
        file.write_text(json.dumps(deployment.fields), encoding="utf-8")
        opened.enter_context(patch.dict(os.environ, PASSWORDS))
        api = opened.enter_context(deployment.connection())
        loop = stepped_reconciler(file, api, clock, log.append, interval=300 if is_at_rest else INTERVAL)
        observer = loop._observer
        opened.callback(observer._servers._opened.close)
        observer._pods_changed = SimpleNamespace(wait=lambda _: False, set=tuple)  # it would wait in real time
        observer.follow_pods()
        loop._step()
        log.clear()
        yield deployment, work
    phase = deployment.api.objects["ConfigMap"]["cache-status"]["data"]["phase"]
    if (phase, deploys()) != ("Proved", wanted):
        raise BenchmarkError(f"found {phase} after {deploys()} deploys, wanted Proved after {wanted}: {log[-5:]}")


def _prove(deployment: Deployment, command: Command) -> None:
    report = deployment.run(command).report
    if not report.healthy:
        raise BenchmarkError(f"not proved: {report.findings}")


class _FakeTime:
    """The CPU seconds that are spent in the fakes. They call each other, so only the outermost call counts."""

    def __init__(self) -> None:
        self.seconds, self._is_inside = 0.0, False

    def counted(self, method: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(method)
        def call(*arguments: Any, **options: Any) -> Any:
            if self._is_inside:
                return method(*arguments, **options)
            self._is_inside, began = True, time.process_time()
            try:
                return method(*arguments, **options)
            finally:
                self._is_inside = False
                self.seconds += time.process_time() - began

        return call


def _measured(deployment: Deployment, work: Work) -> Figures:
    fakes = _FakeTime()
    deployment.api.reads.clear()
    deployment.api.writes.clear()
    gc.collect()
    Path("/proc/self/clear_refs").write_text("5")  # the peak of memory begins again
    with ExitStack() as patches:
        for owner, name in _FAKES:
            patches.enter_context(patch.object(owner, name, fakes.counted(getattr(owner, name))))
        began, virtual = time.process_time(), deployment.clock.now()
        work()
        cpu, idle = time.process_time() - began - fakes.seconds, deployment.clock.now() - virtual
    return Figures(cpu + idle, cpu, peak_memory(os.getpid()), idle, fakes.seconds, 0)
