"""A spec and a pod for the fake API server, and the writes that it has got."""

from __future__ import annotations

import re
from copy import deepcopy
from pathlib import Path

from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import ApiServer
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import CANARY

from shardwright.app.environment import Environment
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.spec.load import loads

POD = {
    "metadata": {"uid": "1", "labels": {"shardwright/shard": "shard-1"}},
    "spec": {"nodeName": "n1", "containers": [{"image": "i"}]},
    "status": {"containerStatuses": [{"state": {"running": {}}}]},
}
RELEASED = {
    "spec": {
        "claimRef": {"namespace": "pods", "name": "data-cache-shard-1-0", "uid": "1"},
        "persistentVolumeReclaimPolicy": "Retain",
    },
    "status": {"phase": "Released"},
}


def environment(text: str = SPEC) -> Environment:
    return Environment(Path("cluster.yml"), loads(text, env={"SHARDWRIGHT_PASSWORD": CANARY})[0])


def platform_of(there: ApiServer, text: str = SPEC, allowed: tuple[str, ...] = ()) -> KubernetesPlatform:
    """The platform of a deploy."""
    known, clock = environment(text), VirtualClock()
    processes = next(iter(known.mode.processes.values()))
    return KubernetesPlatform(
        known.spec, Api(there.login, "", clock), clock, processes, creates_pods=True, allowed=allowed
    )


def refusals_of(there: ApiServer, text: str = SPEC, allowed: tuple[str, ...] = ()) -> list:
    before = deepcopy(there.objects)
    refusals = platform_of(there, text, allowed).plan().rollout.refusals
    assert there.objects == before
    return refusals


def writes(there: ApiServer) -> list[str]:
    return [asked for asked in there.asked if not asked.startswith("GET") and not re.search("leases|reviews", asked)]
