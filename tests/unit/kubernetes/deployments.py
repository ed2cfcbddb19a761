"""A spec and a pod for the fake API server, and the writes that it has got."""

from __future__ import annotations

import re
from pathlib import Path

from tests.kit.kubernetes.api_server import ApiServer
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import CANARY

from shardwright.app.environment import Environment
from shardwright.spec.load import loads

POD = {
    "metadata": {"uid": "1", "labels": {"shardwright/shard": "shard-1"}},
    "spec": {"nodeName": "n1", "containers": [{"image": "i"}]},
    "status": {"containerStatuses": [{"state": {"running": {}}}]},
}


def environment(text: str = SPEC) -> Environment:
    return Environment(Path("cluster.yml"), loads(text, env={"SHARDWRIGHT_PASSWORD": CANARY})[0])


def writes(there: ApiServer) -> list[str]:
    return [asked for asked in there.asked if not asked.startswith("GET") and not re.search("leases|reviews", asked)]
