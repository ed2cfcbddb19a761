"""Which objects and volume claims are a cluster's own, also without their mark, and after others have relabelled them."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.kit.pods.pod_specs import SPEC, pods
from tests.unit.kubernetes.deployments import refusals_of

from shardwright.errors import ShardwrightError
from shardwright.frontends.cli import main
from shardwright.platforms.kubernetes.control.client.api import Api, Status
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import compare
from shardwright.platforms.kubernetes.ownership import owner

CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
CLAIMS = [f"data-cache-shard-{shard}-{member}" for shard in (1, 2, 3) for member in (0, 1)]
MARKED = {"shardwright/cluster": "cache"}


def as_argo_leaves_it(manifest, *, marked):
    found = yaml.safe_load(manifest.text)
    if not marked:
        del found["metadata"]["labels"]["shardwright/cluster"]
    if not manifest.secret:
        found["metadata"]["labels"]["app.kubernetes.io/instance"] = "shop"
    return found


@pytest.mark.parametrize("marked", [True, False])
@pytest.mark.parametrize("name", ["cache", "cache-nodes", "cache-shard-1", "server"])
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_every_object_tells_its_cluster(mode, name, marked):
    made = pods(SPEC.replace("name: cache", f"name: {name}\nmode: {mode}").replace("  res", "  namespace: a\n  res"))
    assert {owner(one.kind, as_argo_leaves_it(one, marked=marked)) for one in made} == {name}


@pytest.mark.parametrize("marked", [True, False])
@pytest.mark.parametrize(("first", "second"), [("cache", "cache-nodes"), ("cache-nodes", "cache")])
def test_a_cluster_never_takes_the_object_of_another(first, second, marked):
    with api_server() as there:
        api = Api(there.login, "", VirtualClock())
        for manifest in pods(SPEC.replace("name: cache", f"name: {first}")):
            there.put(api.path(manifest.kind, manifest.name), as_argo_leaves_it(manifest, marked=marked))
        with pytest.raises(
            ShardwrightError, match=f"Service cache-nodes exists already, and belongs to cluster {first}"
        ):
            compare(api, pods(SPEC.replace("name: cache", f"name: {second}")), ("takes-over-fields",))


def test_render_keeps_the_files_of_another_cluster_and_names_the_context(tmp_path: Path):
    def render(name):
        file = tmp_path / f"{name}.yml"
        file.write_text(SPEC.replace("name: cache", f'name: "{name}"').replace("  res", "  context: prod\n  res"))
        return CliRunner().invoke(main, ["render", str(file), "--out", str(tmp_path / "m")])

    assert f"kubectl --context prod apply -f {tmp_path}/m," in render("cache").output
    first = {path: path.read_text() for path in (tmp_path / "m").iterdir()}
    assert (render("on").exit_code, render("on").exit_code) == (0, 0)
    refused = render("cache-nodes")
    assert (refused.exit_code, "belongs to cluster cache," in refused.output) == (4, True)
    assert {path: path.read_text() for path in first} == first


def storage_class(policy, created="2026-01-01T00:00:00Z", annotation="storageclass.kubernetes.io/is-default-class"):
    return {"metadata": {"annotations": {annotation: "true"}, "creationTimestamp": created}, "reclaimPolicy": policy}


def asks(there, claims) -> str:
    """The class for which a deploy asks for the consent; empty if it does not ask."""
    for name, claim in claims.items():
        spec = {"resources": {"requests": {"storage": "1Gi"}}, **claim["spec"]}
        there.put(f"/api/v1/namespaces/pods/persistentvolumeclaims/{name}", claim | {"spec": spec})
    messages = " ".join(refusal.message for refusal in refusals_of(there))
    return messages.partition("deletes-volumes: StorageClass ")[2].partition(" ")[0]


def test_of_several_default_classes_the_newest_is_judged():
    with api_server() as there:
        there.put(f"{CLASSES}/a", storage_class("Retain"))
        there.put(f"{CLASSES}/c", storage_class("Delete", "2026-02-01T00:00:00Z"))
        assert asks(there, {}) == "c"
        there.put(f"{CLASSES}/b", storage_class("Retain", "2026-02-01T00:00:00Z"))
        assert asks(there, {}) == ""
        beta = "storageclass.beta.kubernetes.io/is-default-class"
        there.put(f"{CLASSES}/d", storage_class("Delete", "2026-03-01T00:00:00Z", beta))
        assert asks(there, {}) == "d"


def test_claims_that_no_deploy_has_seen_are_judged_by_their_own_class():
    claim = {"metadata": {}, "spec": {"storageClassName": "fast", "volumeName": "v"}}
    claims, secret = dict.fromkeys(CLAIMS, claim), "/api/v1/namespaces/pods/secrets/cache"
    with api_server() as there:
        there.put(f"{CLASSES}/kept", storage_class("Retain"))
        there.put(f"{CLASSES}/fast", {"reclaimPolicy": "Delete"})
        assert asks(there, claims) == "fast"
        assert asks(there, claims | {CLAIMS[0]: claim | {"metadata": {"labels": MARKED}}}) == ""
        there.put(secret, {"metadata": {"managedFields": [{"manager": "shardwright"}]}})  # of an older version
        assert asks(there, claims) == ""
        there.put(secret, {"metadata": {"managedFields": [{"manager": "shardwright"}], "labels": MARKED}})
        assert asks(there, claims) == "fast"


def refusal_of_all(answer):
    """The error of a comparison if the API server gives this answer to each apply."""

    class Refusing(Api):
        def send(self, method, path, *_, **__):
            if method == "GET":
                raise Status(404, {}, f"GET {path}")
            raise Status(*answer(path.rpartition("/")[2]), f"PATCH {path}")

    objects = [one for one in pods() if one.kind in ("Service", "StatefulSet")]
    with api_server() as there, pytest.raises(ShardwrightError) as refused:
        compare(Refusing(there.login, "", VirtualClock()), objects, ())
    return refused.value


def test_a_right_that_all_objects_lack_is_reported_once():
    error = refusal_of_all(lambda name: (403, {"message": f'objects "{name}" is forbidden: User may not patch'}))
    assert (error.code, error.message.count("is forbidden"), error.offers_consent) == ("kubernetes-forbidden", 1, False)


def test_fields_of_others_are_reported_for_each_stateful_set_and_one_service():
    error = refusal_of_all(lambda _: (409, {"details": {"causes": [{"field": ".spec", "message": "conflict"}]}}))
    assert (error.message.count("StatefulSet "), error.message.count("Service "), error.offers_consent) == (3, 1, True)
