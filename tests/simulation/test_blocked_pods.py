"""Each way in which an edit waits, is refused or fails, against each damage that the reconciler repairs by itself."""

import json
from base64 import b64decode, b64encode
from itertools import combinations
from typing import NamedTuple

import pytest
from tests.kit.fake_kubernetes.api import merged
from tests.kit.fake_kubernetes.controllers import WITHOUT_SHELL
from tests.kit.fake_kubernetes.judge import end_faults, judging_each_moment
from tests.kit.fake_kubernetes.operations import IMAGE, MORE_MEMORY, ORPHAN, PASSWORD, with_all_parts
from tests.kit.fake_kubernetes.runs import MODES, deployed
from tests.kit.fake_kubernetes.servers import SENTINEL_POD

from shardwright.app.reconcile.inputs import Inputs, identity_of
from shardwright.app.reconcile.unattended import repair_as_deployed
from shardwright.errors import ShardwrightError, SpecError
from shardwright.model.progress import no_progress
from shardwright.model.run import Command

KINDS = ("Service", "ConfigMap", "Secret", "NetworkPolicy", "PodDisruptionBudget", "StatefulSet")
REPLICATED = ("cluster", "sentinel", "two-copies")


class Obstacle(NamedTuple):
    """With `all_parts`, the deployment has TLS, sidecars and outer Services."""

    edit: dict
    code: str
    modes: tuple = tuple(MODES)
    all_parts: bool = False


OBSTACLES = {
    "older-engine": Obstacle({"engine": "redis", "kubernetes": {"image": "redis:7.2"}}, "upgrade-path"),
    "unknown-setting": Obstacle({"settings": {"hash-seed": "seed"}}, "engine-lacks-setting"),
    "port": Obstacle({"port": 7000}, "pod-port-changed"),
    "sentinel-port": Obstacle({"sentinel": {"port": 5000}}, "pod-port-changed", ("sentinel",)),
    "tls": Obstacle({"tls": True}, "tls-changed"),
    "no-claims": Obstacle(
        {"persistence": {"aof": False, "save": []}, "kubernetes": {"storage": {"emptyDir": True}}},
        "volumes-changed",
    ),
    "no-tls": Obstacle({"tls": None}, "tls-changed", all_parts=True),
    "other-ca": Obstacle({"tls": {"secret": "a-stranger"}}, "tls-other-ca", all_parts=True),
    "missing-certificate": Obstacle({"tls": {"secret": "a-typo"}}, "tls-secret", all_parts=True),
    "consent-for-clients": Obstacle({"kubernetes": {"expose": None}}, "hazard-not-allowed", all_parts=True),
    "to-sentinels": Obstacle({"mode": "sentinel", "shards": None, "replicas": 2}, "pods-of-other-mode", ("cluster",)),
    "to-shards": Obstacle(
        {"mode": "cluster", "shards": 3, "replicas": 1}, "pods-of-other-mode", ("sentinel", "standalone", "two-copies")
    ),
    "to-one-server": Obstacle({"mode": "standalone", "replicas": None}, "not-alone", ("sentinel", "two-copies")),
    "password-without-previous": Obstacle({"security": {"password": {"env": "NEXT"}}}, "password-refused"),
    "no-password": Obstacle({"security": {"password": None, "open": True}}, "password-refused"),
    "consent-for-settings": Obstacle({"persistence": {"aof": False}} | PASSWORD, "hazard-not-allowed"),
    "consent-for-restart": Obstacle(MORE_MEMORY, "hazard-not-allowed", ("standalone",)),
    "consent-for-sentinels": Obstacle({"mode": "sentinel", "replicas": 2}, "hazard-not-allowed", ("standalone",)),
    "consent-for-two-copies": Obstacle({"mode": "sentinel", "replicas": 1}, "hazard-not-allowed", ("standalone",)),
    "fewer-copies": Obstacle({"replicas": 1}, "sentinel-pod-changed", ("sentinel",)),
    "third-copy": Obstacle({"replicas": 2}, "sentinel-pod-changed", ("two-copies",)),
    "five-copies": Obstacle({"replicas": 4}, "sentinel-pod-changed", ("two-copies",)),
    "mistyped-image": Obstacle({"kubernetes": {"image": "valkye:9.1"}}, "image-unusable", ("standalone",)),
    "exporter-without-shell": Obstacle({"exporter": {"image": WITHOUT_SHELL}}, "image-unusable", all_parts=True),
}
TO_SENTINELS = ("consent-for-sentinels", "consent-for-two-copies")
SEEN_IN_OBJECTS = {
    "not-alone",
    "pod-port-changed",
    "pods-of-other-mode",
    "sentinel-pod-changed",
    "tls-changed",
    "tls-other-ca",
    "upgrade-path",
    "volumes-changed",
}
"""None of these refusals hides another. The rest need a valid spec, the servers' answers, or a trial."""


def delete_last(deployment, kind, options=None):
    deployment.api.delete(kind, max(deployment.api.objects[kind].keys() - {"cache.key-counts"}), options)


def services(deployment):
    deployment.api.delete("Service", "cache")
    delete_last(deployment, "Service")


def files(deployment):
    delete_last(deployment, "ConfigMap")
    delete_last(deployment, "Secret")


def policies(deployment):
    delete_last(deployment, "NetworkPolicy")
    delete_last(deployment, "PodDisruptionBudget")


def stateful_set(deployment):
    delete_last(deployment, "StatefulSet", ORPHAN)


def whole_shard(deployment):
    delete_last(deployment, "StatefulSet")
    deployment.clock.sleep(30)


def volume(deployment):
    pod = deployment.kubernetes.replica()
    deployment.api.delete("PersistentVolumeClaim", f"data-{pod}")
    deployment.kubernetes.evict(pod)


def node(deployment):
    kubernetes = deployment.kubernetes
    kubernetes.lose_node(kubernetes.members[kubernetes.replica()]["spec"]["nodeName"], fenced=True)


def sentinel_objects(deployment):
    deployment.api.delete("Service", SENTINEL_POD)
    deployment.api.delete("StatefulSet", "cache-sentinel", ORPHAN)


def sentinel_volume(deployment):
    deployment.api.delete("PersistentVolumeClaim", f"data-{SENTINEL_POD}")
    deployment.kubernetes.evict(SENTINEL_POD)


def sentinel_node(deployment):
    kubernetes = deployment.kubernetes
    kubernetes.lose_node(kubernetes.members[SENTINEL_POD]["spec"]["nodeName"], fenced=True)


def rows():
    for name, obstacle in OBSTACLES.items():
        for mode in obstacle.modes:
            damages = [services, files, stateful_set]
            # A NetworkPolicy comes back as the new file has it: nothing remembers the old one.
            damages += [policies] if name not in TO_SENTINELS else []
            damages += [whole_shard] if mode == "cluster" else []
            damages += [volume, node] if mode in REPLICATED else []
            damages += [sentinel_objects, sentinel_volume, sentinel_node] if mode == "two-copies" else []
            for damage in damages:
                yield pytest.param(mode, obstacle, damage, id=f"{mode}-{name}-{damage.__name__}")


def contents(deployment):
    objects = {(kind, name): one for kind in KINDS for name, one in deployment.api.objects[kind].items()}
    del objects["ConfigMap", "cache.key-counts"]
    return {key: one.get("spec") or one["data"] for key, one in objects.items()}


@pytest.mark.sampled(
    12,
    always=[
        "cluster-consent-for-settings-node",
        "standalone-consent-for-settings-services",
        "two-copies-third-copy-sentinel_node",
        "sentinel-to-shards-node",
        "two-copies-to-one-server-sentinel_objects",
        "cluster-no-tls-volume",
        "sentinel-no-password-volume",
        "sentinel-exporter-without-shell-volume",
        "standalone-other-ca-stateful_set",
    ],
)
@pytest.mark.parametrize(("mode", "obstacle", "damage"), [*rows()])
def test_the_damage_is_repaired_without_any_part_of_the_edit(mode, obstacle, damage, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # for a new CA
    refusal = repaired_beside(obstacle.edit, [obstacle], mode, damage)
    assert obstacle.code in [part.code for part in refusal.parts]


def repaired_beside(edit, obstacles, mode, damage):
    """Check that two runs of the reconciler undo the damage, and nothing else. Returns the last refusal."""
    deployment = deployed(mode, with_all_parts(mode) if any(one.all_parts for one in obstacles) else None)
    before = contents(deployment)
    tries_image = any(one.code == "image-unusable" for one in obstacles)
    allowed = ("restarts-without-replica",) if tries_image else ()
    damage(deployment)
    judging_each_moment(deployment)
    for _ in range(2):  # a new pod is a reason for another run
        with pytest.raises(ShardwrightError) as refusal:
            deployment.reconcile(edit, allowed)
        deployment.clock.sleep(15)
    assert contents(deployment) == before
    assert [*end_faults(deployment)] == []
    return refusal.value


def both(first, second):
    """One patch for two edits; None if they write the same field."""
    patch = dict(first)
    for name, value in second.items():
        if name not in patch:
            patch[name] = value
        elif isinstance(value, dict) and isinstance(patch[name], dict) and (section := both(patch[name], value)):
            patch[name] = section
        else:
            return None
    return patch


def pairs():
    for (name, one), (other_name, other) in combinations(OBSTACLES.items(), 2):
        # A deployment with all parts has TLS already.
        if (one.all_parts or other.all_parts) and "tls" in (name, other_name):
            continue
        # Only a spec with Sentinels can give them a port.
        if "sentinel-port" in (name, other_name) and "mode" in one.edit | other.edit:
            continue
        # The consent that leads to the trial also allows the new mode, so this is one obstacle. It has its own test.
        if other_name == "mistyped-image" and name in TO_SENTINELS:
            continue
        if (edit := both(one.edit, other.edit)) is not None:
            for mode in (mode for mode in one.modes if mode in other.modes):
                yield pytest.param(mode, edit, (one, other), id=f"{mode}-{name}+{other_name}")


def node_and_service(deployment):
    """Only a run that reaches the servers replaces a member."""
    if deployment.mode in REPLICATED:
        node(deployment)
    deployment.api.delete("Service", "cache")


@pytest.mark.sampled(
    6, always=["sentinel-port+fewer-copies", "two-copies-tls+third-copy", "standalone-no-tls+to-shards"]
)
@pytest.mark.parametrize(("mode", "edit", "obstacles"), [*pairs()])
def test_two_obstacles_in_one_edit_stop_no_repair(mode, edit, obstacles, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # for a new CA
    refusal = repaired_beside(edit, obstacles, mode, node_and_service)
    wanted, named = {one.code for one in obstacles}, {part.code for part in refusal.parts}
    if isinstance(refusal, SpecError):  # the file itself is invalid, such as with haproxy for a standalone server
        return
    assert wanted & named
    if wanted <= SEEN_IN_OBJECTS:
        assert wanted <= named


@pytest.mark.parametrize("name", TO_SENTINELS)
def test_a_new_mode_with_a_mistyped_image_adds_only_the_logins_of_the_members(name):
    deployment = deployed("standalone")
    before = contents(deployment)
    node_and_service(deployment)
    with pytest.raises(ShardwrightError, match="image-unusable"):
        deployment.reconcile(OBSTACLES[name].edit | OBSTACLES["mistyped-image"].edit, ("restarts-without-replica",))
    after = contents(deployment)
    old, new = (b64decode(one.pop(("Secret", "cache"))["server.conf"]).decode().splitlines() for one in (before, after))
    assert after == before
    assert [line for line in new if not line.startswith("user shardwright:member:")] == old
    assert [*end_faults(deployment)] == []


@pytest.mark.parametrize("deleted", [["cache-password"], ["cache-password", "cache.password-history"]])
def test_repairs_go_on_without_the_secret_of_the_password(deleted, tmp_path):
    deployment, file = deployed("sentinel"), tmp_path / "cluster.yml"
    password = deployment.environment().spec.security.password.reveal()
    data = {"password": b64encode(password.encode()).decode()}
    deployment.api.put("Secret", {"metadata": {"name": "cache-password"}, "data": data})
    source = {"security": {"password": {"env": None, "secret": "cache-password/password"}}}
    file.write_text(json.dumps(merged(deployment.fields, source)))
    (tmp_path / "chart-defaults.json").write_text('{"format": 1, "password": "cache-password/password"}')
    with deployment.connection() as api:
        inputs = Inputs(file, identity_of(file), api, tmp_path)
        inputs.load()
        inputs.note_deployed()
        for name in deleted:
            deployment.api.delete("Secret", name)
        before = contents(deployment)
        node_and_service(deployment)
        for _ in range(2):
            with pytest.raises(ShardwrightError, match="password-missing") as refusal:
                inputs.load()
            repair_as_deployed(inputs.load_deployed, (), no_progress, (), refusal.value)
            deployment.clock.sleep(15)
    assert contents(deployment) == before
    assert [*end_faults(deployment)] == []


def test_repairs_use_the_deployed_password_if_the_secret_of_the_new_one_is_rejected():
    deployment = deployed("sentinel")
    deployment.knows_last_deploy, before = False, contents(deployment)
    volume(deployment)
    deployment.fault = lambda method, target: 422 if method == "PATCH" and "/secrets/cache?" in target else None
    for _ in range(2):
        with pytest.raises(ShardwrightError, match=r"kubernetes-refused.*/secrets/cache"):
            deployment.reconcile({"security": {"password": {"env": "NEXT"}}})
        deployment.clock.sleep(15)
    assert contents(deployment) == before
    assert [*end_faults(deployment)] == []


def test_a_preview_lists_each_refused_field_with_both_values():
    preview = deployed("sentinel").deploy({"port": 7000, "replicas": 1}, dry=True).preview
    changes = {change.name: (change.old, change.new) for change in preview.listing.changes}
    assert changes["port"] == ("6379", "7000")
    assert changes["replicas"] == ("2", "1")


def test_a_stateful_set_that_is_copied_from_another_shard_keeps_the_values_of_the_user():
    deployment = deployed("cluster", {"kubernetes": {"labels": {"first": "shard-1"}}})
    before = contents(deployment)
    whole_shard(deployment)
    with pytest.raises(ShardwrightError, match="upgrade-path"):
        deployment.reconcile(OBSTACLES["older-engine"].edit)
    assert contents(deployment) == before


@pytest.mark.parametrize("name", ["older-engine", "port", "consent-for-settings"])
def test_a_deploy_by_hand_and_its_preview_refuse_alike_and_write_nothing(name):
    deployment = deployed("standalone")
    files(deployment)
    preview = deployment.deploy(OBSTACLES[name].edit, dry=True)
    with pytest.raises(ShardwrightError) as refusal:
        deployment.deploy(OBSTACLES[name].edit)
    assert refusal.value.code == OBSTACLES[name].code
    assert refusal.value.message == preview.error.message
    assert deployment.api.writes == []


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("name", ["no-password", "password-without-previous"])
def test_servers_that_reject_the_login_end_the_preview_and_the_deploy_before_any_write(name, mode):
    deployment = deployed(mode)
    preview = deployment.deploy(OBSTACLES[name].edit, dry=True)
    with pytest.raises(ShardwrightError) as refusal:
        deployment.deploy(OBSTACLES[name].edit)
    assert refusal.value.code == "password-refused"
    assert refusal.value.message == preview.error.message
    assert deployment.api.writes == []


def test_without_the_last_spec_deleted_objects_still_come_back_beside_another_port():
    deployment = deployed("sentinel")
    deployment.knows_last_deploy, before = False, contents(deployment)
    services(deployment)
    with pytest.raises(ShardwrightError, match="pod-port-changed"):
        deployment.reconcile(OBSTACLES["port"].edit)
    assert contents(deployment) == before


def test_a_refused_mode_does_not_bring_a_removed_cluster_back():
    deployment = deployed("sentinel")
    deployment.run(Command.REMOVE, allow=("stops-servers",))
    deployment.clock.sleep(5)
    with pytest.raises(ShardwrightError, match="pods-of-other-mode"):
        deployment.reconcile(OBSTACLES["to-shards"].edit)
    assert deployment.api.objects["StatefulSet"] == {}


def test_more_memory_waits_for_the_new_pods_also_if_the_config_map_was_deleted():
    deployment = deployed("sentinel")
    delete_last(deployment, "ConfigMap")
    judging_each_moment(deployment)
    assert deployment.deploy(MORE_MEMORY).report.healthy


def test_a_node_that_waits_for_its_fence_stops_no_other_repair():
    deployment = deployed("sentinel")
    kubernetes, before = deployment.kubernetes, contents(deployment)
    kubernetes.lose_node(kubernetes.members[kubernetes.replica()]["spec"]["nodeName"], fenced=False)
    services(deployment)
    with pytest.raises(ShardwrightError, match="fences-node"):
        deployment.reconcile(IMAGE)
    assert contents(deployment) == before
    assert [write for write in deployment.api.writes if write.verb == "delete" and "disk" not in write.name] == []


def test_a_new_pod_of_shard_1_does_not_hide_the_deleted_objects_of_shard_10():
    deployment = deployed("cluster", {"shards": 10, "replicas": 0})
    deployment.api.delete("Service", "cache-shard-10-0")
    deployment.api.delete("Service", "cache-shard-1-0")
    with pytest.raises(ShardwrightError, match="upgrade-path"):
        deployment.reconcile(OBSTACLES["older-engine"].edit | {"replicas": 1})
    assert "cache-shard-10-0" in deployment.api.objects["Service"]
    assert "cache-shard-1-0" in deployment.api.objects["Service"]
    assert "cache-shard-1-1" not in deployment.api.objects["Service"]


def test_an_error_of_the_api_does_not_skip_the_survey():
    """The second list of the nodes is that for the addresses of the servers, right before the survey."""
    deployment = deployed("sentinel")
    deployment.kubernetes.crash(deployment.kubernetes.replica())
    lists = []

    def fault(_method, target):
        lists.extend([target] if target == "/api/v1/nodes" else [])
        return 400 if target == "/api/v1/nodes" and len(lists) == 2 else None

    deployment.fault = fault
    with pytest.raises(ShardwrightError, match="kubernetes-refused"):
        deployment.deploy(IMAGE)
    assert deployment.api.writes == []
