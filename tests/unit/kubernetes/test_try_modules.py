"""When a deploy tries its modules, and which errors of the API server let it go on without that trial."""

from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.pods.pod_specs import SPEC as PODS
from tests.kit.pods.pod_specs import pods

from shardwright.model.progress import no_progress
from shardwright.platforms.kubernetes.control.client.api import Status
from shardwright.platforms.kubernetes.control.rollout import trials
from shardwright.platforms.kubernetes.object_changes import ObjectChange
from shardwright.spec.load import loads

SPEC = SimpleNamespace(name="cache", modules=["json.so"])
NEW_SET = SimpleNamespace(
    has_new_template=True, fields=(), manifest=SimpleNamespace(kind="StatefulSet", name="cache-shard-1", text="")
)


class RejectingApi:
    def __init__(self, rejected):
        self._rejected = rejected

    def _answer(self, request, answer):
        if request == self._rejected:
            raise Status(403, {"message": f"no {request}"}, request)
        return answer

    def path(self, kind):
        return kind

    def send(self, *_):
        return self._answer("create", {"metadata": {"uid": "owner"}})

    def objects(self, kind, _):
        return self._answer(f"list {kind}", [])

    def delete(self, *_):
        return self._answer("delete", True)


@pytest.fixture(autouse=True)
def plain_manifest(monkeypatch):
    monkeypatch.setattr(trials, "trial_set", lambda *_: {"metadata": {"name": "trial"}})


def test_a_rejected_stateful_set_is_a_warning():
    (warning,) = trials.try_modules(RejectingApi("create"), VirtualClock(), SPEC, [NEW_SET], no_progress)
    assert warning.code == "modules-untried"


@pytest.mark.parametrize("rejected", ["list Pod", "delete"])
def test_a_later_error_stops_the_deploy(rejected):
    with pytest.raises(Status, match=f"no {rejected}"):
        trials.try_modules(RejectingApi(rejected), VirtualClock(), SPEC, [NEW_SET], no_progress)


@pytest.mark.parametrize(("answers", "tries"), [(True, False), (False, True)])
def test_a_new_rule_for_a_module_is_tried_if_no_server_can_judge_it(answers, tries):
    users = "modules: [/opt/a.so]\nusers: {shop: {role: app, password: {env: ADMIN_PASSWORD}, rules: [-a.clear]}}\n"
    manifests = pods(PODS + users)
    rollout = SimpleNamespace(
        blueprint=SimpleNamespace(spec=loads(PODS + users, passwords=False)[0], first=manifests),
        changes=[ObjectChange(one) for one in manifests if one.kind == "Secret"],
        snapshot=SimpleNamespace(pods={"cache-shard-1-0": SimpleNamespace(answers=answers, serverless=False)}),
    )
    assert any(change.has_new_template for change in trials.changes_to_try(rollout)) == tries
