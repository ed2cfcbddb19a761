"""A trial pod must start like a server's pod, but no client, Service or deploy may take it for one."""

from __future__ import annotations

import subprocess

import kubernetes_validate
import pytest
import yaml
from tests.kit.pods.pod_specs import SPEC, pods
from tests.unit.kubernetes.deployments import environment

from shardwright.platforms.kubernetes.trial_pod import TriedSidecar, image_set, trial_result, trial_set, waiting_set

IMAGE, EXPORTER = "docker.io/valkey/valkey:9.1", "example.org/exporter:1"
SMALL = {"limits": {"memory": "64Mi"}}
WITH_MODULE = SPEC + "modules: [/opt/a.so]\n"


@pytest.fixture(scope="module")
def shard() -> dict:
    """The StatefulSet of a shard, with an exporter, and with an init container and a volume from a patch."""
    manifest = yaml.safe_load(next(one.text for one in pods(WITH_MODULE) if one.kind == "StatefulSet"))
    pod = manifest["spec"]["template"]["spec"]
    pod["containers"].append({"name": "exporter", "image": EXPORTER, "imagePullPolicy": "Always"})
    pod["initContainers"] = [{"name": "hosts", "image": IMAGE}, {"name": "fetch", "image": IMAGE}]
    pod["volumes"].append({"name": "modules", "emptyDir": {}})
    return manifest


@pytest.fixture
def trials(shard) -> dict[str, dict]:
    spec, template = environment(WITH_MODULE).spec, shard["spec"]["template"]
    return {
        "modules": trial_set(spec, yaml.safe_dump(shard)),
        "image": image_set(spec, "cache-image", template, [IMAGE, EXPORTER], "n1", SMALL),
        "waiting": waiting_set(spec, "cache-waiting", template, "arm64"),
    }


@pytest.mark.parametrize("kind", ["modules", "image", "waiting"])
def test_a_trial_is_valid_and_no_member(trials, kind):
    trial = trials[kind]
    kubernetes_validate.validate(trial, kubernetes_validate.utils.latest_version(), strict=True)
    assert trial["metadata"]["name"] == f"cache-{kind}"
    template = trial["spec"]["template"]
    labels = template["metadata"]["labels"]
    assert labels == {"app.kubernetes.io/name": "valkey", "shardwright/module-trial": "cache"}
    assert trial["spec"]["selector"] == {"matchLabels": {"shardwright/module-trial": "cache"}}
    pod = template["spec"]
    assert all(volume.keys() == {"name", "emptyDir"} for volume in pod["volumes"]), "it gets no data and no passwords"
    assert "podAntiAffinity" not in pod["affinity"], "every node may have a server already"
    assert "topologySpreadConstraints" not in pod
    server = pod["containers"][0]
    assert server["image"] == IMAGE
    assert server["command"][:2] == ["sh", "-c"]
    assert not server.keys() & {"startupProbe", "livenessProbe", "readinessProbe", "lifecycle", "ports"}
    assert {mount["name"] for mount in server["volumeMounts"]} <= {volume["name"] for volume in pod["volumes"]}


def test_modules_are_tried_with_what_the_users_patches_provide(trials):
    pod = trials["modules"]["spec"]["template"]["spec"]
    assert [one["name"] for one in pod["initContainers"]] == ["fetch"]
    assert "modules" in [volume["name"] for volume in pod["volumes"]]
    (server,) = pod["containers"]
    assert "/opt/a.so" in server["command"][-1]
    assert "valkey-server" in server["command"][-1]
    assert "/data" in [mount["mountPath"] for mount in server["volumeMounts"]]


def test_each_image_is_pulled_on_the_servers_node(trials):
    pod = trials["image"]["spec"]["template"]["spec"]
    pulls = [(one["image"], one["imagePullPolicy"]) for one in pod["containers"]]
    assert pulls == [(IMAGE, "IfNotPresent"), (EXPORTER, "Always")]
    assert pod["containers"][0]["command"][-1] == "valkey-server"
    assert pod["containers"][0]["resources"] == SMALL
    assert pod["initContainers"] == []
    (preferred,) = pod["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
    assert preferred["preference"] == {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}


@pytest.mark.parametrize(
    ("script", "mode", "passes"),
    [
        ('#!/bin/sh\n[ "$1" = -version ] || exit 127', 0o755, True),
        ("#!/bin/sh\necho unknown flag >&2; exit 2", 0o755, True),
        pytest.param("#!/bin/sh\nexec sleep 60", 0o755, True, marks=pytest.mark.long),
        ("#!/lib/another-libc.so", 0o755, False),
        ("#!/bin/sh", 0o644, False),
        (None, 0, False),
    ],
    ids=["works", "rejects the flag", "ignores the flag", "no loader", "not executable", "missing"],
)
def test_a_sidecar_fails_its_trial_only_if_the_shell_cannot_run_it(shard, tmp_path, script, mode, passes):
    program, log = tmp_path / "the exporter", tmp_path / "log"
    if script is not None:
        program.write_text(script + "\n")
        program.chmod(mode)
    sidecars = [TriedSidecar("exporter", EXPORTER, str(program))]
    trial = image_set(environment(SPEC).spec, "trial", shard["spec"]["template"], [EXPORTER], "n1", SMALL, sidecars)
    _, container = trial["spec"]["template"]["spec"]["containers"]
    command = [word.replace("$$", "$").replace("/dev/termination-log", str(log)) for word in container["command"]]
    subprocess.run(command, timeout=30, check=True)
    assert (log.read_text() == "started:\n") is passes
    assert (str(program) in log.read_text()) is not passes


def test_an_engine_is_copied_from_a_node_of_its_architecture(trials):
    assert trials["waiting"]["spec"]["template"]["spec"]["nodeSelector"] == {"kubernetes.io/arch": "arm64"}


@pytest.mark.parametrize(
    ("status", "result"),
    [
        ({"name": "server", "state": {"running": {}}}, ""),
        ({"name": "pull-1", "state": {"terminated": {"message": "other"}}}, ""),
        ({"name": "server", "state": {"terminated": {"message": "modules\nloaded\n"}}}, "modules loaded"),
        (
            {"name": "server", "state": {"waiting": {}}, "lastState": {"terminated": {"reason": "OOMKilled"}}},
            "OOMKilled",
        ),
        ({"name": "server", "state": {"terminated": {"exitCode": 1}}}, "it ended"),
        ({"name": "server", "state": {"waiting": {"message": "the name is reserved"}}}, ""),
        (
            {"name": "server", "state": {"waiting": {"message": "executable file `sh` not found"}}},
            "executable file `sh` not found",
        ),
    ],
)
def test_the_result_is_what_the_servers_container_said_last(status, result):
    assert trial_result({"status": {"containerStatuses": [status]}}) == result
