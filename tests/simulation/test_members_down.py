"""Which members the reconciler's status lists as down. It runs on the fake pods, without its threads."""

import json
from types import SimpleNamespace

import pytest
from tests.kit.fake_kubernetes.api import merged
from tests.kit.fake_kubernetes.runs import deployed
from tests.kit.fake_kubernetes.stepped_reconciler import stepped_reconciler

from shardwright.app.reconcile.outages import GRACE


def watch(reconciler, deployment):
    """Do the work of the other threads, for longer than a member may be down."""
    observer = reconciler._observer
    observer._pods_changed = SimpleNamespace(wait=lambda _: False, set=tuple)
    end = deployment.clock.now() + 2 * GRACE
    while deployment.clock.now() < end:
        observer._publish(deployment.kubernetes.members)
        observer.follow_roles()
        reconciler._watch()


@pytest.mark.parametrize(
    ("mode", "security"),
    [("cluster", {"password": None, "open": True}), ("sentinel", {"password": {"env": "NEXT"}})],
    ids=["removed", "replaced"],
)
def test_servers_that_only_refuse_the_login_are_not_down(mode, security, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSWORD", "the-first-password-0123456789")
    monkeypatch.setenv("NEXT", "the-second-password-0123456789")
    deployment, file = deployed(mode), tmp_path / "cluster.yml"
    file.write_text(json.dumps(deployment.fields))
    with deployment.connection() as api:
        reconciler = stepped_reconciler(file, api, deployment.clock, lambda _: None)
        reconciler._step()
        file.write_text(json.dumps(merged(deployment.fields, {"security": security})))
        for _ in range(10):  # it does not read the file in each turn
            reconciler._step()
        watch(reconciler, deployment)
        status = deployment.api.objects["ConfigMap"]["cache-status"]["data"]
        assert status["code"] == "password-refused"
        assert status["down"] == ""

        kubernetes = deployment.kubernetes
        node = kubernetes.members[kubernetes.replica()]["spec"]["nodeName"]
        lost = {name for name, pod in kubernetes.members.items() if pod["spec"]["nodeName"] == node}
        kubernetes.lose_node(node, fenced=False)
        watch(reconciler, deployment)
        status = deployment.api.objects["ConfigMap"]["cache-status"]["data"]
        assert {line.partition(":")[0] for line in status["down"].splitlines()} == lost
