"""The loop of the reconciler repeats ever more slowly what does not help. It runs on the fake pods, without its threads."""

import json
from contextlib import suppress
from itertools import pairwise
from types import SimpleNamespace

import pytest
from tests.kit.fake_kubernetes.runs import deployed
from tests.kit.fake_kubernetes.stepped_reconciler import stepped_reconciler

from shardwright.app.reconcile.unattended import Repairs
from shardwright.errors import ApplyError


class TimeIsUp(BaseException):
    pass


class Loop:
    """A reconciler that has proved a primary with two replicas. `starts` has the time at which each later deploy began."""

    def __init__(self, deployment, api, directory):
        self.deployment, self.clock, self.starts = deployment, deployment.clock, []
        self.file = directory / "cluster.yml"
        self.file.write_text(json.dumps(deployment.fields))
        self.reconciler = stepped_reconciler(self.file, api, self.clock, self._log)
        self.reconciler._step()
        assert self.status["phase"] == "Proved"
        self.starts.clear()

    @property
    def status(self):
        return self.deployment.api.objects["ConfigMap"]["cache-status"]["data"]

    def _log(self, line):
        if line.startswith("deploy, because"):
            self.starts.append(self.clock.now())

    def hold_lock(self):
        """Another run renews the lease whenever somebody looks at it, until `free_lock`."""

        def renew(_method, target):
            if target.endswith("/cache-deploy"):
                held = {"holderIdentity": "a person", "renewTime": str(self.clock.now())}
                self.deployment.api.change("Lease", "cache-deploy", {"spec": held})

        self.deployment.fault = renew

    def free_lock(self):
        self.deployment.fault = None
        self.deployment.api.change("Lease", "cache-deploy", {"spec": {"holderIdentity": ""}})

    def fence_replica(self):
        """Returns the name of the node."""
        kubernetes = self.deployment.kubernetes
        node = kubernetes.members[kubernetes.replica()]["spec"]["nodeName"]
        kubernetes.lose_node(node, fenced=True)
        return node

    def repeat(self, work, seconds):
        end = self.clock.now() + seconds

        def until_end():
            if self.clock.now() > end:
                raise TimeIsUp
            work()

        with suppress(TimeIsUp):
            self.reconciler._repeat("deploys", until_end)


def pauses(times):
    return [later - earlier for earlier, later in pairwise(times)]


@pytest.fixture
def loop(tmp_path, monkeypatch):
    monkeypatch.setenv("PASSWORD", "the-first-password-0123456789")
    deployment = deployed("sentinel")
    with deployment.connection() as api:
        yield Loop(deployment, api, tmp_path)


def test_a_lost_node_does_not_end_each_pause_of_a_spec_that_does_not_load(loop):
    kubernetes = loop.deployment.kubernetes
    loop.file.write_text(json.dumps(loop.deployment.fields | {"shards": "many"}))
    kubernetes.lose_node(kubernetes.members[kubernetes.replica()]["spec"]["nodeName"], fenced=False)
    loop.repeat(loop.reconciler._step, 60)
    assert loop.status["phase"] == "Blocked"
    assert 2 <= len(loop.starts) <= 5, pauses(loop.starts)


def test_a_request_that_keeps_failing_is_repeated_ever_more_slowly(loop):
    tries = []

    def refused():
        tries.append(loop.clock.now())
        raise ApplyError("kubernetes-refused", "a webhook refuses")

    loop.repeat(refused, 100)
    assert pauses(tries) == pytest.approx([5, 10, 20, 30, 30])


def test_a_fenced_node_ends_the_pause_after_a_lock_that_was_held_for_long(loop):
    loop.hold_lock()
    loop.file.write_text(json.dumps(loop.deployment.fields | {"settings": {"maxmemory": "500mb"}}))
    loop.repeat(loop.reconciler._step, 90)
    assert pauses(loop.starts)[-1] >= 40
    loop.fence_replica()
    loop.starts.clear()
    loop.repeat(loop.reconciler._step, 6)
    assert loop.starts


def test_a_repair_beside_a_spec_that_does_not_load_is_made_up_for_when_the_lock_is_free(loop):
    loop.file.write_text(json.dumps(loop.deployment.fields | {"shards": "many"}))
    loop.repeat(loop.reconciler._step, 170)
    loop.hold_lock()
    node = loop.fence_replica()
    loop.repeat(loop.reconciler._step, 6)
    loop.free_lock()
    loop.repeat(loop.reconciler._step, 15)
    members = loop.deployment.kubernetes.members.values()
    assert len(members) == 3
    assert node not in [pod["spec"].get("nodeName") for pod in members]
    assert loop.status["phase"] == "Blocked"


def test_a_repair_that_keeps_failing_is_repeated_ever_more_slowly_until_a_pod_is_new(loop, monkeypatch):
    kubernetes, tries = loop.deployment.kubernetes, []
    platform = SimpleNamespace(api=loop.reconciler.api, clock=loop.clock, spec=loop.deployment.environment().spec)
    monkeypatch.setattr(Repairs, "_platform", platform)
    repairs = Repairs(SimpleNamespace(warn=id))

    def refused(*_):
        tries.append(loop.clock.now())
        raise ApplyError("kubernetes-refused", "a webhook refuses")

    def wait_for_pods():
        repairs.make_if_due()
        loop.clock.sleep(1)

    monkeypatch.setattr("shardwright.app.reconcile.unattended.silent_pods", refused)
    loop.repeat(wait_for_pods, 90)
    assert pauses(tries) == pytest.approx([10, 20, 40], abs=1)
    kubernetes.evict(kubernetes.replica())
    loop.repeat(wait_for_pods, 10)
    assert len(tries) == 5
