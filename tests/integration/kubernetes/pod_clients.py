"""Connect to the server of a pod, and find a primary."""

from __future__ import annotations

import redis
from tests.kit.pods.deployment import Pods
from tests.kit.projects.environments import CANARY


def at(pods: Pods, pod: str) -> redis.Redis:
    address = pods.kubectl("get", "service", pod, "--output=jsonpath={.spec.clusterIP}")
    return redis.Redis(address, password=CANARY, socket_timeout=10)


def primary_of(pods: Pods, members: list[str]) -> str:
    (primary,) = (pod for pod in members if at(pods, pod).info()["role"] == "master")
    return primary
