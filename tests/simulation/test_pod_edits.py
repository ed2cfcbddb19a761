"""Each kind of edit, against old pods, new pods, a mix, and a pod that is down; and each edit taken back halfway.

Two rules hold in every row. At each moment, each pod can run and restart with its files and live settings. And a change
that waits or is refused stops no repair.
"""

from contextlib import nullcontext, suppress
from itertools import count, product
from typing import NamedTuple

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.fake_kubernetes.controllers import server_of
from tests.kit.fake_kubernetes.judge import end_faults, judging_each_moment, pod_faults
from tests.kit.fake_kubernetes.operations import (
    EXPORTER,
    IMAGE,
    LARGER,
    LESS_MEMORY,
    LIVE,
    MORE_MEMORY,
    PASSWORD,
    RESTARTS,
    with_all_parts,
)
from tests.kit.fake_kubernetes.runs import MODES, deployed
from tests.kit.fake_kubernetes.servers import SENTINEL_POD

from shardwright.errors import ShardwrightError


class Edit(NamedTuple):
    """`first` is what was deployed before it. `back` takes it back, if the old file alone does not."""

    fields: dict
    restarts: bool = False
    first: dict | None = None
    back: dict | None = None


def memory(limit):
    return {"kubernetes": {"resources": {"limits": {"memory": limit}}}, "settings": {"maxmemory": "60%"}}


REDIS = {"engine": "redis", "kubernetes": {"image": "redis:7.2"}}
VALKEY = {"engine": "valkey", **IMAGE}
EDITS = {
    "live-setting": Edit(LIVE),
    "start-setting": Edit({"settings": {"tcp-backlog": 1024}}, restarts=True),
    "password": Edit(PASSWORD, back={"security": {"previous": {"env": "NEXT"}}}),
    "leaked-password": Edit(
        {"security": {"password": {"env": "NEXT"}, "retired": {"env": "PASSWORD"}}},
        back={"security": {"retired": {"env": "NEXT"}}},
    ),
    "label": Edit({"kubernetes": {"labels": {"team": "shop"}}}),
    "annotation": Edit({"kubernetes": {"annotations": {"note": "new"}}}, restarts=True),
    "image": Edit(IMAGE, restarts=True),
    "image-and-its-setting": Edit(IMAGE | {"settings": {"hash-seed": "seed"}}, restarts=True),
    "redis-to-valkey": Edit(VALKEY, restarts=True, first=REDIS),
    "more-memory": Edit(MORE_MEMORY, restarts=True),
    "less-memory": Edit(LESS_MEMORY, restarts=True),
    "larger-share": Edit(memory("2Gi"), restarts=True, first=memory("1Gi")),
    "snapshots-only": Edit({"persistence": {"aof": False}}),
    "larger-volumes": Edit({"kubernetes": {"storage": {"size": "20Gi"}}}),
    "more-pods": Edit({}),
    "more-replicas-less-memory": Edit({}),
    "exporter": Edit(EXPORTER, restarts=True),
    "client-certificates": Edit(
        {"tls": {"auth_clients": "yes"}}, restarts=True, first={"tls": {"auth_clients": "optional"}}
    ),
}
WITH_ALL_PARTS = {
    **{name: EDITS[name] for name in ("password", "image", "less-memory", "more-pods")},
    "own-certificate": Edit({"tls": {"secret": "a-twin"}}, restarts=True),
    "no-exporter": Edit({"exporter": None}, restarts=True),
    "no-outer-services": Edit({"kubernetes": {"expose": None}}),
}
"""These begin with TLS, sidecars and outer Services."""
EDITS |= {f"all-parts-{name}": edit for name, edit in WITH_ALL_PARTS.items()}
CONSENTS = (*RESTARTS, "switches-to-valkey", "shortens-durability", "pauses-writes", "redirects-clients")


@pytest.fixture(autouse=True)
def _directory_for_certificates(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def edit_of(name, mode):
    edit = EDITS[name]._replace(first=with_all_parts(mode)) if name.startswith("all-parts") else EDITS[name]
    if name == "more-replicas-less-memory":
        return Edit(LESS_MEMORY | ({"replicas": 2} if mode == "cluster" else LARGER[mode]), restarts=True)
    return edit._replace(fields=LARGER[mode]) if name.endswith("more-pods") else edit


def deploy_until(deployment, fields, is_killed):
    deployment.is_killed = is_killed
    with pytest.raises(Killed):
        deployment.deploy(fields, allow=CONSENTS)
    deployment.is_killed = bool
    deployment.clock.sleep(5)


def has_written(deployment, verb, kind):
    return any(write[:2] == (verb, kind) for write in deployment.api.writes)


def old_pods(deployment, edit):
    """Nothing has happened yet."""


def new_pods(deployment, edit):
    """A run has ended after the objects that pods read, and each pod was evicted since."""
    has_template = edit.fields.get("kubernetes", {}).keys() - {"expose"}
    kinds = ("StatefulSet",) if has_template else ("StatefulSet", "ConfigMap", "Secret")
    deploy_until(deployment, edit.fields, lambda: any(has_written(deployment, "apply", kind) for kind in kinds))
    for pod in deployment.kubernetes.members:
        deployment.kubernetes.evict(pod)


def mixed_pods(deployment, edit):
    """A run has ended after its first restart, or else after half of its effects."""
    if edit.restarts:
        deploy_until(deployment, edit.fields, lambda: has_written(deployment, "delete", "Pod"))
        return
    twin, effects = deployed(deployment.mode, edit.first), count(1)
    twin.judge = effects.__next__
    twin.deploy(edit.fields, allow=CONSENTS)
    left = count(next(effects) // 2, -1)
    deploy_until(deployment, edit.fields, lambda: next(left) <= 1)


def down_pod(deployment, edit):
    """A run has gone on without a server that crashes, as far as it could. That server still crashes."""
    deployment.kubernetes.crash(deployment.kubernetes.replica())
    # The only server can't be skipped.
    with (
        pytest.raises(ShardwrightError, match="pods-not-running") if deployment.mode == "standalone" else nullcontext()
    ):
        deployment.deploy(edit.fields, allow=(*CONSENTS, "skips-down-members"))


def down_sentinel(deployment, edit):
    """The same, for the pod that has only a Sentinel."""
    deployment.kubernetes.crash(SENTINEL_POD)
    deployment.deploy(edit.fields, allow=(*CONSENTS, "skips-down-members"))


def check_repair(deployment, fields):
    """The reconciler has no consent, so it may have to leave the edit undone."""
    deployment.api.delete("Service", "cache")
    with suppress(ShardwrightError):
        deployment.reconcile(fields)
    assert "cache" in deployment.api.objects["Service"]


def check_end(deployment, fields):
    deployment.kubernetes.crashing.clear()
    deployment.clock.sleep(5)
    report = deployment.deploy(fields, allow=CONSENTS).report
    assert report.healthy, [finding.text for finding in report.findings]
    deployment.clock.sleep(1)
    assert [*end_faults(deployment)] == []
    assert [*pod_faults(deployment.kubernetes)] == []
    for name, pod in deployment.kubernetes.members.items():
        template = deployment.api.objects["StatefulSet"][name.rpartition("-")[0]]["spec"]["template"]
        assert server_of(pod) == server_of(template)
    assert not deployment.deploy(fields, dry=True).changed


def edits():
    """Two copies can't get more pods: see test_blocked_pods.py."""
    growing = [name for name in EDITS if "more-pods" in name or "more-replicas" in name]
    return [(mode, name) for mode, name in product(MODES, EDITS) if mode != "two-copies" or name not in growing]


def rows():
    for (mode, name), situation in product(edits(), (old_pods, new_pods, mixed_pods, down_pod, down_sentinel)):
        if situation is not down_sentinel or mode == "two-copies":
            yield pytest.param(mode, name, situation, id=f"{mode}-{name}-{situation.__name__}")


@pytest.mark.sampled(
    10,
    always=[
        "sentinel-image-and-its-setting-mixed_pods",
        "cluster-redis-to-valkey-old_pods",
        "sentinel-less-memory-new_pods",
        "two-copies-image-down_sentinel",
        "standalone-less-memory-down_pod",
        "cluster-more-replicas-less-memory-old_pods",
    ],
)
@pytest.mark.parametrize(("mode", "name", "situation"), [*rows()])
def test_an_edit_is_finished(mode, name, situation):
    edit = edit_of(name, mode)
    deployment = deployed(mode, edit.first)
    judging_each_moment(deployment, has_leak=name == "leaked-password")
    situation(deployment, edit)
    check_repair(deployment, edit.fields)
    check_end(deployment, edit.fields)


def has_way_back(mode, name):
    """No engine reads the files of a newer one, and no pod loses its Sentinel. Both are refused."""
    if mode == "standalone" and ("image" in name or "more-pods" in name or "replicas" in name):
        return False
    return name != "redis-to-valkey"


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("mode", "name"), [row for row in edits() if has_way_back(*row)])
def test_an_edit_is_taken_back_halfway(mode, name):
    edit = edit_of(name, mode)
    deployment = deployed(mode, edit.first)
    judging_each_moment(deployment, has_leak=name == "leaked-password")
    mixed_pods(deployment, edit)
    check_repair(deployment, edit.back)
    check_end(deployment, edit.back)


def test_the_shared_file_gets_only_settings_that_a_server_runs_with():
    deployment = deployed("cluster")
    with pytest.raises(ShardwrightError, match="step-refused"):
        deployment.deploy({"settings": {"locale-collate": "no-such-locale"}})
    assert "no-such-locale" not in str(deployment.api.objects["ConfigMap"]["cache"]["data"])

    mixed_pods(deployment, EDITS["start-setting"])
    files = deployment.api.objects["ConfigMap"]["cache"]["data"]
    deleted = [write.name for write in deployment.api.writes if write[:2] == ("delete", "Pod")]
    assert [name for name, text in files.items() if "\ntcp-backlog 1024" in text] == [f"{deleted[0]}.conf"]


def test_a_plain_deploy_changes_nothing_beside_a_pod_that_it_does_not_repair():
    deployment = deployed("sentinel")
    deployment.kubernetes.crash("cache-server-2")
    with pytest.raises(ShardwrightError, match="allow=skips-down-members"):
        deployment.deploy(PASSWORD)
    assert [write.kind for write in deployment.api.writes if write.verb == "apply"] == []
    assert len(deployment.kubernetes.server("cache-server-0").users["default"].hashes) == 1


def test_a_preview_refuses_the_restarts_that_the_deploy_refuses():
    deployment, edit = deployed("standalone"), EDITS["annotation"].fields
    for _ in ("with the old template", "with the new one"):
        preview = deployment.deploy(edit, dry=True)
        with pytest.raises(ShardwrightError, match="restarts-without-replica") as refusal:
            deployment.deploy(edit)
        assert preview.error.message == refusal.value.message
        deployment.deploy(edit, restart=False)
    assert deployment.deploy(dry=True).error is None
    assert deployment.deploy().report.healthy
    assert not has_written(deployment, "delete", "Pod")


def limits_of(deployment):
    pods = deployment.kubernetes.members
    return {name: server_of(pod)["resources"]["limits"]["memory"] for name, pod in pods.items()}


def test_the_shard_of_a_skipped_member_keeps_its_limit_on_memory():
    deployment = deployed("cluster")
    down = deployment.kubernetes.replica()
    deployment.kubernetes.crash(down)
    report = deployment.deploy(LESS_MEMORY, allow=("skips-down-members",)).report
    shard = down.rpartition("-")[0]
    assert {name for name, limit in limits_of(deployment).items() if limit != "512Mi"} == {f"{shard}-0", f"{shard}-1"}
    assert f"keep their limit on memory: the files of {down} may need it" in str(report.findings)


def test_a_pod_that_starts_before_the_evictions_has_the_old_limit_and_the_new_request():
    deployment, edit = deployed("sentinel"), LESS_MEMORY | LARGER["sentinel"]
    preview = deployment.deploy(edit, dry=True)
    assert "restart Pod cache-server-4: it gets the lower limit" in str(preview.preview.places)
    deploy_until(deployment, edit, lambda: has_written(deployment, "apply", "StatefulSet"))
    resources = server_of(deployment.kubernetes.members["cache-server-4"])["resources"]
    assert (resources["limits"]["memory"], resources["requests"]["memory"]) == (str(2**30), "512Mi")


def test_a_member_that_the_namespace_refuses_gets_the_lower_limit_at_once():
    deployment = deployed("sentinel")
    deployment.kubernetes.only_limit = "512Mi"
    deployment.kubernetes.evict(deployment.kubernetes.replica())
    assert len(limits_of(deployment)) == 2
    check_end(deployment, LESS_MEMORY)


@pytest.mark.parametrize(
    ("old", "new", "fault"),
    [
        ("maxmemory 600mb", "maxmemory 2gb", "its file has maxmemory 2147483648, under a limit of 1Gi"),
        ("maxmemory 600mb", "maxmemory 600mb\nhash-seed seed", "valkey 8.1.40 rejects hash-seed"),
        ("\nport 6379", "\nport 6380", "its file has another port than its container"),
        ("\nport 6379", "\nport 6379\ntls-key-file /tls.key", "it lacks /tls.key"),
    ],
)
def test_the_judge_notices_a_file_with_which_a_pod_could_not_restart(old, new, fault):
    deployment = deployed("standalone")
    text = deployment.api.objects["ConfigMap"]["cache"]["data"]["server.conf"]
    deployment.api.change("ConfigMap", "cache", {"data": {"server.conf": text.replace(old, new)}})
    assert [*pod_faults(deployment.kubernetes)] == [f"cache-server-0: {fault}"]
