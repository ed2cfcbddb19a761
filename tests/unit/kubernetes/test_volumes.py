"""The scripts that a run sends to a volume, the pod that mounts it, and claims that are terminating."""

import subprocess
from dataclasses import replace

import pytest
from tests.unit.kubernetes.deployments import POD, environment

from shardwright.platforms.kubernetes.control.rollout.reserved_nodes import repelled_pods
from shardwright.platforms.kubernetes.disk_pod import disk_set
from shardwright.platforms.kubernetes.manifests import manifests
from shardwright.platforms.kubernetes.ownership import MARK
from shardwright.platforms.kubernetes.pod_names import wanted_members
from shardwright.platforms.kubernetes.pods import pod_state
from shardwright.platforms.kubernetes.pruning import missing_protection
from shardwright.platforms.kubernetes.terminating_claims import replacement_hazards
from shardwright.platforms.kubernetes.volumes import changed_claims, larger_claims
from shardwright.rendering import render
from shardwright.spec.text.yaml_lines import load_own

OWNER = "pods/cache-shard-1-0"


def mark(verb, data):
    words = ["sh", "-c", render("kubernetes/volume.sh.j2", {}), "sh", verb, str(data), OWNER]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout.strip()


def starts(data):
    """Whether the script of the pod accepts the volume."""
    script = render("kubernetes/volume-mark.sh.j2", {"sentinels": ""})
    script = f'sed() {{ echo pods; }}; port=6379 HOSTNAME=cache-shard-1-0\n{script}\nown_volume "$1"'
    return subprocess.run(["sh", "-c", script, "sh", str(data)], capture_output=True, check=False).returncode == 0


def test_a_closed_volume_starts_no_server_until_a_later_run_reopens_it(tmp_path):
    (data := tmp_path / "6379").mkdir()
    assert starts(data)
    for verb, opened in (("close", False), ("look", False), ("close", False), ("reopen", True), ("reopen", True)):
        assert (mark(verb, data), starts(data)) == ((0, ""), opened), verb


def test_only_a_volume_without_any_data_is_empty(tmp_path):
    assert mark("look", tmp_path / "6379") == (1, "empty")
    (tmp_path / "7000/appendonlydir").mkdir(parents=True)
    assert mark("look", tmp_path / "6379")[1].startswith("unknown its data is in")
    assert mark("look", tmp_path / "gone/6379")[1].startswith("unknown ")


@pytest.mark.parametrize("verb", ["look", "close", "reopen"])
def test_the_volume_of_another_pod_is_unknown_and_keeps_its_mark(tmp_path, verb):
    (file := tmp_path / ".shardwright-pod").write_text("old/cache-shard-1-0\n")
    assert mark(verb, tmp_path) == (1, "unknown its volume has the data of old/cache-shard-1-0")
    assert file.read_text() == "old/cache-shard-1-0\n"


def test_the_pod_that_mounts_a_volume_is_no_member_and_has_no_secrets():
    known = environment()
    made = manifests(known.spec, next(iter(known.mode.processes.values())), wanted_members(known.spec))
    shard = load_own(made[-1].text)["spec"]
    template = disk_set("d", "cache", shard["template"], "data-x", node="n2", resources=None)["spec"]["template"]
    pod, server = template["spec"], shard["template"]["spec"]
    assert not template["metadata"]["labels"].keys() & shard["selector"]["matchLabels"].keys()
    assert [[*volume][1] for volume in pod["volumes"]] == ["persistentVolumeClaim", "emptyDir"]
    assert ([*pod["affinity"]], pod["securityContext"]) == (["nodeAffinity"], server["securityContext"])
    assert pod["containers"][0]["securityContext"] == server["containers"][0]["securityContext"]


def test_a_disk_pod_repels_the_named_pods_as_its_server_would():
    known = environment()
    made = manifests(known.spec, next(iter(known.mode.processes.values())), wanted_members(known.spec))
    server = load_own(made[-1].text)["spec"]["template"]
    disk = disk_set("d", "cache", server, "data-a-0", node="", resources=None, repelled={"a-1"})["spec"]["template"]
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    (rule,) = disk["spec"]["affinity"]["podAntiAffinity"][required]
    (servers_rule,) = server["spec"]["affinity"]["podAntiAffinity"][required]
    assert rule["topologyKey"] == servers_rule["topologyKey"]
    names = {"key": "statefulset.kubernetes.io/pod-name", "operator": "In", "values": ["a-1"]}
    assert rule["labelSelector"] == {"matchExpressions": [names]}


@pytest.mark.parametrize(
    ("starting", "with_volumes", "scheduled", "repelled"),
    [
        ("a-0 a-1 a-2", "a-0 a-1 a-2 b-0", "", {}),
        ("a-0 a-1 a-2", "b-0", "", {}),
        ("a-0 a-1 a-2", "a-1 a-2 b-0", "", {"a-1": {"a-0"}, "a-2": {"a-0"}}),
        ("a-0", "a-2", "", {"a-2": {"a-0"}}),
        ("a-0", "a-0 a-2", "", {}),
        ("a-1 a-2", "a-0 a-2", "a-0", {"a-2": {"a-1"}}),
    ],
)
def test_only_a_pod_without_a_volume_is_kept_from_the_nodes_of_its_shard(starting, with_volumes, scheduled, repelled):
    members = ["a-0", "a-1", "a-2", "b-0"]
    assert repelled_pods(members, starting.split(), with_volumes.split(), scheduled.split()) == repelled


@pytest.mark.parametrize(("ready", "shard", "hazards"), [(True, "shard-1", 0), (False, "shard-1", 1), (True, "x", 1)])
def test_a_failing_pod_with_a_terminating_claim_is_replaced_only_beside_a_member_that_is_ready(ready, shard, hazards):
    failing = pod_state(POD | {"metadata": POD["metadata"] | {"name": "a"}})
    pods = {"a": failing, "b": replace(failing, name="b", ready=ready, shard=shard)}
    claims = {"data-a": {"metadata": {"deletionTimestamp": "now"}, "spec": {"volumeName": "v"}}}
    assert [one.code for one in replacement_hazards([failing], pods, claims)] == ["restart-loses-keys"] * hazards


@pytest.mark.parametrize(
    ("requested", "capacity", "marked", "written", "warns"),
    [
        ("1Gi", "1Gi", True, "2Gi", False),
        ("2Gi", "5Gi", True, None, False),
        ("4Gi", "4Gi", True, None, True),
        ("4Gi", "2Gi", True, None, True),
        ("4Gi", "1Gi", True, "2Gi", False),
        ("4Gi", "", True, None, True),
        ("4Gi", "4Gi", False, "4Gi", True),
    ],
)
def test_a_claim_is_lowered_only_as_far_as_kubernetes_allows(requested, capacity, marked, written, warns):
    spec = environment().spec
    spec = replace(spec, kubernetes=replace(spec.kubernetes, storage_size="2Gi"))
    claim = {
        "metadata": {"labels": {MARK: "cache"} if marked else {}, "annotations": missing_protection({"metadata": {}})},
        "spec": {"resources": {"requests": {"storage": requested}}},
        "status": {"capacity": {"storage": capacity}} if capacity else {},
    }
    made = [load_own(one.text) for one in changed_claims(spec, {"data-a": claim})]
    assert [one["spec"]["resources"]["requests"]["storage"] for one in made] == ([written] if written else [])
    assert [one.code for one in larger_claims(spec, {"data-a": claim})] == ["volume-not-resized"] * warns
