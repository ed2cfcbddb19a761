"""The world outside a lab's Kubernetes: a machine without a route to pods and Services, and load balancers.

All addresses are in the lab's own network. The balancers only give addresses and route them to a node; kube-proxy does
the rest, as with MetalLB. It also enforces their source ranges.
"""

from __future__ import annotations

import ctypes
import json
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from unittest.mock import patch

from tests.kit.lab.common import LabError, run
from tests.kit.pods.deployment import Pods

CLONE_NEWNET = 0x40000000


class Outside:
    """The machine of the clients, and the load balancers of one namespace.

    `gives` is what a new Service gets in its status: "ip", "hostname", or nothing. Names end in `.test`. They are in the
    file `hosts`: this process knows them, and so do commands that begin with `resolving`.
    """

    def __init__(self, pods: Pods) -> None:
        self.pods, self.network = pods, pods.lab.nodes[0].network
        prefix = self.network.prefix
        self.space, self.pool = f"{self.network.bridge}-outside", f"{prefix}.192.0/24"
        self.client_address, self.own_address = f"{prefix}.0.200", f"{prefix}.0.1"
        self.gives, self.names, self.hosts = "ip", {}, pods.directory / "hosts"
        self.hosts.write_text("127.0.0.1 localhost\n")
        self.resolving = [
            "unshare",
            "--mount",
            "sh",
            "-c",
            'mount --bind "$0" /etc/hosts && exec "$@"',
            str(self.hosts),
        ]
        self._free = (f"{prefix}.192.{last}" for last in count(1))
        self._threads = ThreadPoolExecutor(4, initializer=self._enter)

    def start(self, work, *arguments):
        """Run a function on the machine of the clients. Returns its future."""
        return self._threads.submit(work, *arguments)

    def run(self, work, *arguments):
        """Run a function on the machine of the clients. Returns its result."""
        return self.start(work, *arguments).result(timeout=120)

    def services(self) -> dict[str, dict]:
        """The Services of the namespace that Kubernetes opens to the outside, by name."""
        found = json.loads(self.pods.kubectl("get", "services", "--selector=!balancer", "--output=json"))["items"]
        return {one["metadata"]["name"]: one for one in found if one["spec"]["type"] != "ClusterIP"}

    def balanced(self, service: str) -> str:
        """The address or name in the status of a Service."""
        entry = self.services()[service]["status"]["loadBalancer"]["ingress"][0]
        return entry.get("ip") or entry["hostname"]

    def name(self, name: str, address: str) -> None:
        """Make a DNS record."""
        self.names[name] = address
        with self.hosts.open("a") as file:
            file.write(f"{address} {name}\n")

    def give_address(self, service: dict) -> None:
        """Give a Service a new address. The annotation `dns` asks for a record, as with external-dns."""
        name, address = service["metadata"]["name"], next(self._free)
        if record := service["metadata"].get("annotations", {}).get("dns"):
            self.name(record, address)
        if self.gives == "ip":
            self._set_status(name, {"ip": address})
            return
        # kube-proxy ignores names. So a twin of the Service carries the traffic.
        spec = {key: service["spec"][key] for key in ("type", "selector", "publishNotReadyAddresses")}
        spec["ports"] = [{key: port[key] for key in ("port", "targetPort")} for port in service["spec"]["ports"]]
        twin = {"name": f"balancer-{address.rpartition('.')[2]}", "labels": {"balancer": name}}
        text = json.dumps({"apiVersion": "v1", "kind": "Service", "metadata": twin, "spec": spec})
        self.pods.lab.kubectl(f"--namespace={self.pods.space}", "create", "--filename=-", stdin=text)
        self._set_status(twin["name"], {"ip": address})
        self.name(f"{twin['name']}.test", address)
        self._set_status(name, {"hostname": f"{twin['name']}.test"})

    def _set_status(self, service: str, entry: dict[str, str]) -> None:
        status = json.dumps({"status": {"loadBalancer": {"ingress": [entry]}}})
        self.pods.kubectl("patch", "service", service, "--subresource=status", "--type=merge", f"--patch={status}")

    def _balance(self, over: threading.Event) -> None:
        while not over.wait(1.0):
            with suppress(LabError):  # a Service was deleted meanwhile
                for service in self.services().values() if self.gives else ():
                    if service["spec"]["type"] == "LoadBalancer" and not service["status"]["loadBalancer"]:
                        self.give_address(service)

    def _enter(self) -> None:
        with open(f"/run/netns/{self.space}") as space:
            if ctypes.CDLL(None, use_errno=True).setns(space.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "setns")

    def _plug(self) -> None:
        port, node = f"{self.network.bridge}out", self.network.address(1)
        run("ip", "netns", "add", self.space)
        run("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", self.space)
        run("ip", "link", "set", port, "master", self.network.bridge, "up")
        lines = [
            f"address add {self.client_address}/24 dev eth0",
            "link set eth0 up",
            f"route add {self.pool} via {node}",
        ]
        run("ip", "-n", self.space, "-batch", "-", stdin="\n".join(lines) + "\n")
        run("ip", "route", "replace", self.pool, "via", node)

    def _unplug(self) -> None:
        run("ip", "route", "delete", self.pool, check=False)
        run("ip", "link", "delete", f"{self.network.bridge}out", check=False)
        run("ip", "netns", "delete", self.space, check=False)


@contextmanager
def outside_of(pods: Pods) -> Iterator[Outside]:
    """The outside of the namespace of `pods`. A lab has room for one at a time."""
    outside, over, real = Outside(pods), threading.Event(), socket.getaddrinfo
    controller = threading.Thread(target=outside._balance, args=(over,))

    def resolve(host, *words, **more):
        return real(outside.names.get(host, host), *words, **more)

    with ExitStack() as stack:
        outside._unplug()  # after a test that was killed
        stack.callback(outside._unplug)
        outside._plug()
        stack.enter_context(patch("socket.getaddrinfo", resolve))
        stack.enter_context(outside._threads)
        controller.start()
        stack.callback(controller.join)
        stack.callback(over.set)
        yield outside
