"""Starts a default deployment, and beside it bare servers with the same program and durability."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

import redis
from benchmarks.common import BenchmarkError
from benchmarks.serving.probes import deployed_pods
from benchmarks.serving.usage import container_cpu, service_cpu
from tests.kit.kubernetes import cluster_for_tests
from tests.kit.lab import Lab, LabHost
from tests.kit.pods.deployment import Pods, import_engine
from tests.kit.projects.environments import CANARY, Environment
from tests.kit.waiting import wait_for

TAG = "{b}"
"""Of all keys, so that one server of a cluster gets the whole load."""
SLOTS = ((0, 5460), (5461, 10922), (10923, 16383))
BARE_PORT = 7000


@dataclass
class Server:
    """`pid` is its process on this machine. With that, `cpu` gives the CPU seconds of its unit or container."""

    address: str
    port: int
    pid: int
    cpu: Callable[[int], float]

    @cached_property
    def client(self) -> redis.Redis:
        return redis.Redis(self.address, self.port, password=CANARY, socket_timeout=60, retry=None)

    def replies(self, *command: str) -> bool:
        """Whether it answers without an error."""
        with suppress(redis.RedisError):
            self.client.execute_command(*command)
            return True
        return False


def on_hosts(stack: ExitStack, mode: str) -> tuple[Server, Server]:
    """Our server and the bare one, on one host whose disk syncs. `stack` removes them."""
    if reason := Lab.available():
        raise BenchmarkError(reason)
    lab = Lab.of_this_run("bench-serving")
    stack.callback(lab.down)
    (host,) = lab.fresh(1, file_system="ext4")
    count = len(SLOTS) if mode == "cluster" else 1
    spec = {
        "name": "cache",
        "engine": "bundled",
        "mode": mode,
        "ssh": {"user": host.ssh_user, "key": str(host.ssh_key), "known_hosts": str(host.known_hosts)},
        "hosts": [{"name": host.name, "address": host.address, "instances": count}],
        "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
    }
    if mode == "cluster":
        spec |= {"replicas": 0, "spread": "none"}
    result = Environment(Path(stack.enter_context(tempfile.TemporaryDirectory())), json.dumps(spec)).run()
    if result.code:
        raise BenchmarkError(str(result))
    ours = [_in_unit(host, 6379 + number) for number in range(count)]
    program = ours[0].client.info("server")["executable"]
    bare = []
    for port in range(BARE_PORT, BARE_PORT + count):
        unit = ["systemd-run", f"--property=StateDirectory=bare-{port}"]
        host.exec([*unit, program, *_bare_options(mode, port, f"/var/lib/bare-{port}"), "--bind", host.address])
        bare.append(_in_unit(host, port))
    return _pair(stack, ours, bare)


def in_pods(stack: ExitStack, mode: str) -> tuple[Server, Server]:
    """Our server and the bare one, whose pod has no probes. `stack` removes them."""
    lab = stack.enter_context(cluster_for_tests()).lab
    if lab is None:
        raise BenchmarkError("the image can't be given to the nodes of a cluster that somebody else runs")
    with tempfile.TemporaryDirectory() as directory:
        pods = deployed_pods(stack, lab, import_engine(lab, Path(directory)), mode)
    names = sorted(pods.endpoints())
    for name in names:
        lab.kubectl(f"--namespace={pods.space}", "create", "--filename=-", stdin=_bare_pod(pods, name, mode))
    pods.kubectl("wait", "pods", "--all", "--for=condition=Ready", "--timeout=55s")
    ours = [_in_pod(pods, name, 6379) for name in names]
    return _pair(stack, ours, [_in_pod(pods, f"bare-{name}", BARE_PORT) for name in names])


def _bare_options(mode: str, port: int, directory: str) -> list[str]:
    options = ["--port", str(port), "--dir", directory, "--requirepass", CANARY]
    options += ["--appendonly", "yes", "--appendfsync", "everysec", "--save", ""]
    return [*options, "--cluster-enabled", "yes" if mode == "cluster" else "no"]


def _bare_pod(pods: Pods, beside: str, mode: str) -> str:
    """It has the node, image, resources and security context of our pod."""
    ours = json.loads(pods.kubectl("get", "pod", beside, "--output=json"))["spec"]
    shared = ("name", "image", "imagePullPolicy", "resources", "securityContext")
    container = {field: ours["containers"][0][field] for field in shared}
    container["command"] = ["valkey-server", *_bare_options(mode, BARE_PORT, "/data")]
    container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    spec = {field: ours[field] for field in ("nodeName", "securityContext")}
    spec |= {"containers": [container], "volumes": [{"name": "data", "emptyDir": {}}]}
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"bare-{beside}"}, "spec": spec})


def _in_pod(pods: Pods, name: str, port: int) -> Server:
    address = pods.kubectl("get", "pod", name, "--output=jsonpath={.status.podIP}")
    return Server(address, port, pods.pid(name), container_cpu)


def _in_unit(host: LabHost, port: int) -> Server:
    def listener() -> str:
        return host.machine.inside_network("ss", "-Hltnp", f"sport = :{port}").stdout

    wait_for(listener, f"a server on port {port}")
    return Server(host.address, port, int(listener().split("pid=")[1].partition(",")[0]), service_cpu)


def _pair(stack: ExitStack, ours: list[Server], bare: list[Server]) -> tuple[Server, Server]:
    """Form a cluster of several bare servers. Returns the server of each side that has the keys."""
    for server in (*ours, *bare):
        stack.callback(server.client.close)
    wait_for(lambda: all(server.replies("PING") for server in bare), "the bare servers answer")
    if len(bare) > 1:
        for server, slots in zip(bare, SLOTS, strict=True):
            server.client.execute_command("CLUSTER", "ADDSLOTSRANGE", *slots)
        for server in bare[1:]:
            server.client.execute_command("CLUSTER", "MEET", bare[0].address, bare[0].port)
    wait_for(lambda: bare[0].replies("GET", TAG), "the bare cluster is formed")
    return next(server for server in ours if server.replies("GET", TAG)), bare[0]
