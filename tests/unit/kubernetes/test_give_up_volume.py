"""One member's claim and pod are replaced. The clock plays the controllers of Kubernetes."""

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import CANARY

from shardwright.errors import ApplyError
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.storage.give_up_volume import give_up_volume
from shardwright.spec.load import loads

PODS, CLAIMS = "/api/v1/namespaces/pods/pods", "/api/v1/namespaces/pods/persistentvolumeclaims"
LOST, KEEPER = "cache-shard-1-0", "cache-shard-1-1"


def pod(uid, node="n1"):
    status = {"containerStatuses": [{"state": {"running": {}}, "started": True}]} if node else {}
    return {"metadata": {"uid": uid}, "spec": {"nodeName": node, "containers": [{"image": "i"}]}, "status": status}


def claim(uid, **metadata):
    return {"metadata": {"uid": uid, **metadata}, "spec": {"volumeName": f"pvc-{uid}"}}


@pytest.fixture
def there():
    with api_server() as server:
        for name in (LOST, KEEPER):
            server.put(f"{PODS}/{name}", pod(name))
            server.put(f"{CLAIMS}/data-{name}", claim(name))
        yield server


def give_up(there, clock):
    spec = loads(SPEC, env={"SHARDWRIGHT_PASSWORD": CANARY})[0]
    old = there.objects[f"{CLAIMS}/data-{LOST}"]
    return give_up_volume(Api(there.login, "", clock), clock, spec, old, keeper=KEEPER, fenced=True)


def deletions(there):
    return [asked.removeprefix("DELETE ") for asked in there.asked if asked.startswith("DELETE")]


def test_the_claim_goes_first_and_a_pod_that_got_no_claim_is_replaced_again(there):
    clock = VirtualClock()
    clock.after(1, lambda: there.put(f"{PODS}/{LOST}", pod("too early", node="")))
    clock.after(3, lambda: there.put(f"{CLAIMS}/data-{LOST}", claim("new")))
    clock.after(3, lambda: there.put(f"{PODS}/{LOST}", pod("new")))
    assert f"pvc-{LOST}" in give_up(there, clock)
    assert deletions(there) == [f"{CLAIMS}/data-{LOST}", f"{PODS}/{LOST}", f"{PODS}/{LOST}"]
    assert there.objects[f"{PODS}/{LOST}"]["metadata"]["uid"] == "new"


@pytest.mark.parametrize(
    ("path", "found"),
    [(f"{PODS}/{KEEPER}", pod("next", node="")), (f"{CLAIMS}/data-{KEEPER}", claim("1", deletionTimestamp="now"))],
)
def test_nothing_is_deleted_if_the_other_copy_is_in_danger(there, path, found):
    there.put(path, found)
    with pytest.raises(ApplyError, match=f"data-{LOST} is kept"):
        give_up(there, VirtualClock())
    assert deletions(there) == []


def test_the_wait_for_the_new_claim_ends(there):
    with pytest.raises(ApplyError, match="has not created a new claim"):
        give_up(there, VirtualClock())
