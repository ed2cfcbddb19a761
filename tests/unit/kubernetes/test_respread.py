"""Which replicas move after a drain or the loss of a node, on the objects of a fake API server."""

from collections import Counter
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import CANARY

from shardwright.app.environment import Environment
from shardwright.app.executor import execute
from shardwright.app.kubernetes.respread import Respread
from shardwright.app.reconcile.node_watch import NodeWatch
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.model.run import Command
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.platform import KubernetesPlatform
from shardwright.spec.load import loads

SPACE = "/api/v1/namespaces/pods"
RECORD, SPREAD = f"{SPACE}/configmaps/cache.key-counts", "shardwright/pods-per-node"
PLACES = {"1-0": "n1", "1-1": "n2", "2-0": "n2", "2-1": "n1", "3-0": "n1", "3-1": "n2"}
READY = {"conditions": [{"type": "Ready", "status": "True"}]}


class World:
    """Three shards on n1 and n2; n3 is empty. The pods that end in 1 are replicas."""

    def __init__(self, there, recorded="2 2 2", provisioner="", retire_after=0, displaced=(), cordoned="", settings=()):
        self.there, self.clock, self.warnings = there, VirtualClock(), []
        for node in ("n1", "n2", "n3"):
            there.put(f"/api/v1/nodes/{node}", {"spec": {"unschedulable": node == cordoned}, "status": READY})
        there.put("/apis/storage.k8s.io/v1/storageclasses/local", {"provisioner": provisioner})
        for member, node in PLACES.items():
            self.place(member, node)
            rule = {"key": "metadata.name", "operator": "In", "values": [node]}
            affinity = {"required": {"nodeSelectorTerms": [{"matchFields": [rule]}]}} if provisioner else None
            there.put(
                f"/api/v1/persistentvolumes/{member}", {"spec": {"nodeAffinity": affinity, "storageClassName": "local"}}
            )
            marks = {"shardwright/displaced-from": "n3"} if member in displaced else {}
            metadata = {"labels": {"shardwright/cluster": "cache"}, "annotations": marks}
            claim = {
                "metadata": metadata,
                "spec": {"volumeName": member, "resources": {"requests": {"storage": "1Gi"}}},
            }
            there.put(f"{SPACE}/persistentvolumeclaims/data-cache-shard-{member}", claim)
        there.put(
            RECORD, {"metadata": {"labels": {"shardwright/key-counts-of": "cache"}, "annotations": {SPREAD: recorded}}}
        )
        text = SPEC.replace("resources:", f"retireAfter: {retire_after}\n  resources:")
        spec = replace(loads(text, env={"SHARDWRIGHT_PASSWORD": CANARY})[0], settings=settings)
        self.environment, self.api = Environment(Path("cluster.yml"), spec), Api(there.login, "", self.clock)
        platform = KubernetesPlatform(spec, self.api, self.clock, next(iter(self.environment.mode.processes.values())))
        self.session = Session(self.environment, platform, Request(Command.DEPLOY), warn=self.warnings.append)
        self.session.proof = SimpleNamespace(report=SimpleNamespace(servers_healthy=True))
        self.job = Respread(self.session, platform)
        self.job._find_primaries = lambda: {f"cache-shard-{n}-1": f"cache-shard-{n}-0" for n in (1, 2, 3)}

    def place(self, member, node):
        metadata = {"uid": f"{member}@{self.clock.now()}", "labels": {"shardwright/shard": f"shard-{member[0]}"}}
        status = READY | {"containerStatuses": [{"state": {"running": {}}, "started": True}]}
        pod = {"metadata": metadata, "spec": {"nodeName": node, "containers": [{"image": "i"}]}, "status": status}
        self.there.put(f"{SPACE}/pods/cache-shard-{member}", pod)

    def run(self, scheduler):
        """Returns how many pods were deleted, how many each node has, and the record."""

        def schedule():
            for member in PLACES:
                if f"{SPACE}/pods/cache-shard-{member}" not in self.there.objects:
                    self.place(member, scheduler(member))
            self.clock.after(1, schedule)

        schedule()
        execute(self.session, self.job)
        load = Counter(
            self.there.objects[f"{SPACE}/pods/cache-shard-{member}"]["spec"]["nodeName"] for member in PLACES
        )
        deletions = sum(asked.startswith("DELETE") for asked in self.there.asked)
        return deletions, [*load.values()], self.there.objects[RECORD]["metadata"]["annotations"][SPREAD]


@pytest.fixture
def there():
    with api_server() as server:
        yield server


@pytest.mark.parametrize(
    ("options", "keeps_volumes"),
    [
        ({}, [True, True]),
        ({"recorded": "1 2 3"}, [True]),
        ({"recorded": "3 3"}, []),
        ({"recorded": ""}, []),
        ({"recorded": "1 1 1"}, []),  # it has grown since
        ({"cordoned": "n3"}, []),
        ({"cordoned": "n1"}, []),  # the next drain has begun
        ({"settings": (("min-replicas-to-write", "1"),)}, []),
        ({"provisioner": "disks"}, []),
        ({"provisioner": "disks", "retire_after": 30}, [False, False]),
        ({"provisioner": "kubernetes.io/no-provisioner", "retire_after": 30}, []),
        ({"provisioner": "disks", "recorded": "", "displaced": ["1-0"]}, [False]),
    ],
)
def test_replicas_move_until_the_spread_is_as_before(there, options, keeps_volumes):
    steps = World(there, **options).job.plan().steps
    assert [step.keeps_volume for step in steps] == keeps_volumes
    assert all(step.pod.name.endswith("-1") for step in steps)
    assert all(asked.startswith("GET") for asked in there.asked)


@pytest.mark.parametrize(
    ("options", "wanted"),
    [({}, (2, [2, 2, 2], "2 2 2")), ({"cordoned": "n3"}, (0, [3, 3], "2 2 2")), ({"recorded": ""}, (0, [3, 3], "3 3"))],
)
def test_a_deploy_keeps_the_best_spread_on_record(there, options, wanted):
    assert World(there, **options).run(lambda _: "n3") == wanted


def test_a_move_that_does_not_help_is_the_last(there):
    world = World(there)
    assert world.run(PLACES.get) == world.run(PLACES.get) == (1, [3, 3], "3 3")
    assert ["no emptier" in warning for warning in world.warnings] == [True]


@pytest.mark.parametrize(("recorded", "notices"), [("2 2 2", True), ("3 3", False)])
def test_the_reconciler_notices_an_uncordon_only_while_the_pods_are_crowded(there, recorded, notices):
    world = World(there, recorded, cordoned="n3")
    watch = NodeWatch(world.api, world.clock, SimpleNamespace(environment=world.environment, members=None))
    watch.deploy_begins()
    answers = []
    for cordoned in (True, False, False):
        there.objects["/api/v1/nodes/n3"]["spec"]["unschedulable"] = cordoned
        world.clock.sleep(15)
        answers.append(watch.has_new_room())
    assert answers == [False, notices, False]
