"""A primary with Sentinels on a real Kubernetes, as redis-py sees it."""

from __future__ import annotations

import json
import platform
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel
from tests.kit.kubernetes import KubernetesLab
from tests.kit.pods.deployment import Pods
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

from shardwright.platforms.kubernetes.control.images.image_libraries import needed, place_in_image, surroundings
from shardwright.platforms.kubernetes.oci_archive import Entry, image

SIDECARS = "docker.io/local/sidecars:1"
MODE = ('settings: {cluster-node-timeout: "5000"}', "mode: sentinel\nsentinel: {down_after: 5, failover_timeout: 10}")


def import_programs(lab: KubernetesLab, directory: Path, name: str, paths: dict[str, str]) -> None:
    """Import an image with busybox and programs of this machine on all nodes. The keys are the paths in the image."""
    around, programs = surroundings(), {at: Path(path) for at, path in paths.items()}
    libraries = needed([*programs.values()], "install it")
    programs |= {place_in_image(library, libraries): Path(library) for library in libraries}
    files = {**around.libraries, "/bin/busybox": around.busybox, **{at: p.read_bytes() for at, p in programs.items()}}
    entries = [Entry(path[1:], 0o755, data) for path, data in files.items()]
    entries += [Entry(f"bin/{tool}", link="busybox") for tool in around.applets if f"/bin/{tool}" not in files]
    made = image(platform.machine(), entries, {"Env": ["PATH=/bin"]})
    (directory / "programs.tar").write_bytes(made.archive(name))
    lab.import_image(directory / "programs.tar")


def import_redis_7(pods: Pods) -> str:
    """Import an image of Redis 7.0 with dash, bash and getent, like the official ones. Returns its name."""
    name, server = "docker.io/local/redis:7.0", "/usr/bin/redis-check-rdb"  # the same program as redis-server
    if not Path(server).exists() or b"7.0." not in subprocess.check_output([server, "--version"]):
        pytest.skip("redis-tools 7.0 is not installed")
    tools = {f"/bin/{tool}": f"/usr/bin/{tool}" for tool in ("sh", "bash", "getent", "timeout")}
    import_programs(pods.lab, pods.directory, name, {**tools, "/bin/redis-server": server})
    return name


class SentinelPods:
    """Clients for the deployment in `pods`. `login` has their arguments for redis-py."""

    def __init__(self, pods: Pods) -> None:
        self.pods, self.domain = pods, f".{pods.space}.svc"
        self.login: dict[str, Any] = {"password": CANARY, "socket_timeout": 5, "socket_connect_timeout": 2}
        self.login |= {"retry": Retry(NoBackoff(), 0), "decode_responses": True, "protocol": 2}
        self.addresses: dict[str, str] = {}
        self.sentinel_port = 26379

    @contextmanager
    def resolving(self) -> Iterator[SentinelPods]:
        """Let this process look up the names of Services, as a pod can."""
        real = socket.getaddrinfo

        def resolve(host: str, *words: Any, **more: Any) -> Any:
            return real(self.addresses.get(host.removesuffix(self.domain), host), *words, **more)

        with patch("socket.getaddrinfo", resolve):
            yield self

    def deploy(self, *words: str) -> str:
        """Deploy, which must succeed. Returns the output."""
        process = self.pods.start("deploy", *words)
        try:
            said = process.communicate(timeout=500)[0]
        finally:
            process.kill()
        assert (process.returncode, "can4ry" in said, CANARY in said) == (0, False, False), said
        self.find_services()
        return said

    def find_services(self) -> None:
        """Note the addresses for `resolving`. Call it if something else has deployed."""
        found = json.loads(self.pods.kubectl("get", "services", "--output=json"))["items"]
        self.addresses = {one["metadata"]["name"]: one["spec"]["clusterIP"] for one in found}

    @property
    def names(self) -> list[str]:
        """The names of the pods."""
        return [name for name in self.addresses if name.startswith("cache-server-")]

    def at(self, service: str, port: int = 6379) -> redis.Redis:
        """A plain client."""
        return redis.Redis(service + self.domain, port, **self.login)

    def client(self) -> redis.Redis:
        """A client that asks the Sentinels for the primary. It knows only the Service for clients."""
        sentinels = Sentinel([(f"cache{self.domain}", self.sentinel_port)], sentinel_kwargs=self.login, **self.login)
        made: redis.Redis = sentinels.master_for("cache")
        return made

    def watch(self, pod: str) -> dict[str, Any]:
        """What the Sentinel of a pod knows about the primary."""
        told: Any = self.at(pod, self.sentinel_port).sentinel_masters()
        return dict(told["cache"])

    def await_release(self) -> None:
        """Wait until no server is held any more."""
        for name in self.names:
            wait_for(lambda name=name: self.pods.is_released(name, self.at(name)), f"the release of {name}")

    def primary(self) -> str:
        """Wait until all Sentinels name one pod, and all others copy it. Returns its name."""
        found: list[str] = []

        def whole() -> bool:
            time.sleep(0.5)
            with suppress(redis.RedisError):
                told = [self.watch(name) for name in self.names]
                found[:] = {one["ip"].removesuffix(self.domain) for one in told}
                copies = sum(self.at(name).info().get("master_link_status") == "up" for name in self.names)
                if (len(found), copies, {one["flags"] for one in told}) == (1, len(told) - 1, {"master"}):
                    # A link that is up may still lead to the old primary, or lack the first acknowledgement.
                    info = self.at(found[0]).info("replication")
                    return [info[f"slave{n}"]["state"] for n in range(info["connected_slaves"])] == ["online"] * copies
            return False

        wait_for(whole, limit=150)
        return found[0]


@contextmanager
def no_write_lost(connect: Callable[[], redis.Redis]) -> Iterator[None]:
    """Count up meanwhile. An acknowledged write that is lost shows as a number that comes twice."""
    seen: list[int] = []
    over = threading.Event()

    def write() -> None:
        with connect() as client:
            while not over.wait(0.03):
                with suppress(redis.RedisError):
                    seen.append(int(client.incr("counter")))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait_for(lambda: seen, limit=180)
        yield
        before = len(seen)
        wait_for(lambda: len(seen) > before + 1)
    finally:
        over.set()
        writer.join()
    assert seen == sorted(set(seen))
