"""The servers of a deployment on Kubernetes, started by the guard of its ConfigMap, without Kubernetes.

Each pod has a directory, and an address of 127.0.0.0/8 in place of that of its Service.
"""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import redis
import yaml
from tests.kit import ports
from tests.kit.pods.pod_specs import SPEC, pods
from tests.kit.waiting import wait_for

PASSWORD = "of-the-loopback-pods"
LIMITS = {"socket_timeout": 20, "retry": None, "protocol": 2}


class Pod:
    """One pod. `log` has what its last container has printed."""

    def __init__(self, name: str, address: str, port: int, home: Path) -> None:
        self.name, self.address, self.port, self.home = name, address, port, home
        self.data, self.log = home / f"data/{port}", home / "log"
        self.process: subprocess.Popen[bytes] | None = None
        self.client = redis.Redis(address, port, password=PASSWORD, decode_responses=True, **LIMITS)

    def ask(self, *words):
        """The reply as the server has sent it."""
        connection = self.client.connection_pool.get_connection()
        try:
            connection.send_command(*words)
            return connection.read_response()
        finally:
            self.client.connection_pool.release(connection)

    def answers(self) -> bool:
        with suppress(redis.RedisError):
            return not self.client.info()["loading"]
        return False

    def kill(self) -> None:
        """End the container."""
        if self.process is not None:
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
            self.process = None
        self.client.connection_pool.disconnect()


class LoopbackPods:
    """The pods of a cluster with three shards, or of one primary with two replicas if `mode` is ``sentinel``."""

    def __init__(self, directory: Path, binary: Path, free: range, mode: str, settings: str) -> None:
        self.binary, self.port, self.settings = binary, free[0], settings
        self.mode = f"cluster-enabled yes\ncluster-port {free[1]}\ncluster-node-timeout 2000\n" * (mode == "cluster")
        spec = SPEC.replace("kubernetes:\n", f"mode: {mode}\nkubernetes:\n  namespace: default\n")
        objects = (yaml.safe_load(manifest.text) for manifest in pods(spec))
        files = next(one["data"] for one in objects if one["kind"] == "ConfigMap")
        self.guard, self._pod_script = files["guard.sh"], files["pod.sh"]
        names = [f"cache-shard-{shard}-{n}" for shard in (1, 2, 3) for n in (0, 1)]
        names = names if mode == "cluster" else [f"cache-server-{n}" for n in range(3)]
        self.all = [Pod(name, f"127.0.0.{n}", self.port, directory / name) for n, name in enumerate(names, start=2)]

    def command(self, pod: Pod, verb: str, conf: str = "") -> tuple[list[str], dict[str, str]]:
        """The words and the environment with which a container of the pod runs the guard."""
        for folder in (pod.data, pod.home / f"run/{pod.port}"):
            folder.mkdir(parents=True, exist_ok=True)
        announce = "cluster-announce-ip" if self.mode else "replica-announce-ip"
        (pod.home / f"{pod.port}.conf").write_text(
            conf
            or f"bind {pod.address}\nbind-source-addr {pod.address}\nport {pod.port}\n{announce} {pod.address}\n"
            f"dir {pod.data}\npidfile {pod.home}/run/{pod.port}/server.pid\nrequirepass {PASSWORD}\n"
            f"masterauth {PASSWORD}\nappendonly yes\nsave 3600 1\nrepl-diskless-sync-delay 0\n{self.mode}{self.settings}"
        )
        own = {
            "config_root": pod.home,
            "data_root": pod.home / "data",
            "run_root": pod.home / "run",
            "server": self.binary,
            "sentinel_secret": pod.home / "sentinel.conf",
            "servers": " ".join(f"{one.address}:{one.port}" for one in self.all),
            "sentinels": " ".join(f"{one.address}:{one.port + 2}" for one in self.all),
        }
        values = "".join(f"{name}='{value}'\n" for name, value in own.items())
        (guard := pod.home / "guard.sh").write_text(self.guard.replace("\npatience=2", f"\n{values}patience=2", 1))
        services = {f"{one.name.upper().replace('-', '_')}_SERVICE_HOST": one.address for one in self.all}
        return ["sh", str(guard), verb, str(pod.port)], {"PATH": os.environ["PATH"], "HOSTNAME": pod.name, **services}

    def launch(self, pod: Pod, **variables: str) -> subprocess.Popen[bytes]:
        """Start the pod's container once."""
        pod.kill()
        words, env = self.command(pod, "start")
        with pod.log.open("w") as log:
            pod.process = subprocess.Popen(
                words, env=env | variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        return pod.process

    def start(self, pod: Pod) -> str:
        """Start the container, and wait until its server has loaded its data. Returns its log."""
        process = self.launch(pod)
        wait_for(lambda: pod.answers() or process.poll() is not None, f"a start of {pod.name}", limit=120)
        assert pod.answers(), pod.log.read_bytes()
        return pod.log.read_text(errors="replace")

    def why_unready(self, pod: Pod) -> str:
        """Run the readiness probe of a cluster's pod. Returns what it prints if it fails; empty if it passes."""
        own = f"port={pod.port} loopback={pod.address} passwords='{pod.home}/{pod.port}.conf'"
        own += "".join(f" {name}='{pod.home}/{name}'" for name in ("withdrawn", "standing", "link_note"))
        script = self._pod_script.replace('"/data/', f'"{pod.home}/data/')
        functions, verbs = script.split("\ncase ${1-} in")
        words = ["sh", "-c", f"{functions}\n{own}\ncase ready in{verbs}"]
        env = {"PATH": os.environ["PATH"], "HOSTNAME": pod.name}
        probe = subprocess.run(words, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60)
        return f"{probe.returncode}: {probe.stdout}{probe.stderr}" if probe.returncode else ""

    def form(self) -> None:
        """Start all pods, and form the cluster. The first pod of each shard is its primary."""
        for pod in self.all:
            self.start(pod)
            pod.client.config_set("repl-diskless-sync-delay", 0)
        for n, (first, last) in enumerate(((0, 5460), (5461, 10922), (10923, 16383))):
            self.all[2 * n].ask("CLUSTER", "SET-CONFIG-EPOCH", n + 1)
            self.all[2 * n].ask("CLUSTER", "ADDSLOTSRANGE", first, last)
        for pod in self.all[1:]:
            pod.ask("CLUSTER", "MEET", self.all[0].address, self.port, self.port + 1)
        for primary, replica in zip(self.all[::2], self.all[1::2], strict=True):
            node = primary.ask("CLUSTER", "MYID")
            wait_for(lambda node=node, replica=replica: node in replica.ask("CLUSTER", "NODES"), "gossip")
            replica.ask("CLUSTER", "REPLICATE", node)
        wait_for(self.is_whole, "a whole cluster")

    def is_whole(self) -> bool:
        """Whether each server sees three primaries with slots and three replicas, and all replicas have their files."""
        for pod in self.all:
            lines = [line.split() for line in pod.ask("CLUSTER", "NODES").splitlines()]
            roles = sorted((line[2].removeprefix("myself,"), line[7], len(line) > 8) for line in lines)
            if roles != [("master", "connected", True)] * 3 + [("slave", "connected", False)] * 3:
                return False
            info = pod.client.info()
            busy = info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"]
            if busy or info.get("master_link_status") == "down" or "state:ok" not in pod.ask("CLUSTER", "INFO"):
                return False
        return True


@contextmanager
def loopback_pods(directory: Path, binary: Path, mode: str = "cluster", settings: str = "") -> Iterator[LoopbackPods]:
    """Pods that are not started yet. `settings` are more lines of their configuration."""
    with ports.block() as free:
        made = LoopbackPods(directory, binary, free, mode, settings)
        try:
            yield made
        finally:
            for pod in made.all:
                pod.kill()
