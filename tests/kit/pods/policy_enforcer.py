"""A stand-in for a network plugin that enforces NetworkPolicies, with iptables on the nodes of the lab.

It judges only new TCP connections between the pods of one namespace, on the servers' two ports. Like a real plugin, it
learns of pods and policies with a delay.
"""

from __future__ import annotations

import json
import shlex
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import permutations, product

from tests.kit.pods.deployment import Pods
from tests.kit.pods.network_policies import connects, pod_of

CHAIN = "TEST-POLICIES"
PORTS = (6379, 16379)


@contextmanager
def enforcing(pods: Pods) -> Iterator[None]:
    """Enforce the policies of this namespace for the time of the context."""
    has_ended = threading.Event()

    def follow() -> None:
        rules = []
        while not has_ended.wait(1):
            if (wanted := _rules(pods)) != rules:
                rules = wanted
                text = "\n".join(["*filter", f":{CHAIN} - [0:0]", *rules, "COMMIT"])
                _on_nodes(pods, f"echo {shlex.quote(text)} | iptables-restore --wait --noflush")

    _on_nodes(pods, f"iptables -w -N {CHAIN} && iptables -w -I FORWARD -j {CHAIN}")
    try:
        with ThreadPoolExecutor(1) as pool:
            follower = pool.submit(follow)
            try:
                yield
            finally:
                has_ended.set()
            follower.result()
    finally:
        _on_nodes(pods, f"iptables -w -D FORWARD -j {CHAIN} && iptables -w -F {CHAIN} && iptables -w -X {CHAIN}")


def _rules(pods: Pods) -> list[str]:
    objects = json.loads(pods.kubectl("get", "pods,networkpolicies", "--output=json"))["items"]
    policies = [one for one in objects if one["kind"] == "NetworkPolicy"]
    ends = {one["status"]["podIP"]: pod_of(one, pods.space) for one in objects if "podIP" in one.get("status", {})}
    rules = []
    for (source, target), port in product(permutations(ends, 2), PORTS):
        if not connects(policies, ends[source], ends[target], port):
            rules.append(f"-A {CHAIN} -s {source} -d {target} -p tcp --syn --dport {port} -j DROP")
    return rules


def _on_nodes(pods: Pods, script: str) -> None:
    for node in pods.lab.nodes:
        done = node.exec("sh", "-c", script)
        assert done.returncode == 0, done.stderr
