"""What a run does to objects that are not its own, or that still serve clients."""

from __future__ import annotations

import subprocess
from base64 import b64encode
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_kubernetes.controllers import ENGINES
from tests.kit.fake_kubernetes.runs import Deployment, deployed
from tests.kit.kubernetes.api_server import api_server
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import CANARY
from tests.unit.kubernetes.deployments import POD, RELEASED, environment, platform_of, refusals_of, writes

from shardwright.app.data_safety.unfinished_restore import closed
from shardwright.app.front_end import FrontEnd
from shardwright.app.request import Request
from shardwright.app.run import run
from shardwright.errors import ShardwrightError, SpecError
from shardwright.frontends.cli import main
from shardwright.model.certificates import Certificates
from shardwright.model.progress import no_progress
from shardwright.model.report import Finding, Report, Severity
from shardwright.model.run import Command
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.nodes.label_nodes import label_nodes, node_labels
from shardwright.platforms.kubernetes.control.pods.watch_pods import PodWait
from shardwright.platforms.kubernetes.image_change import refuse_image_change
from shardwright.platforms.kubernetes.nodes import NodeImage, look
from shardwright.platforms.kubernetes.pods import PodState

CONFIG = """\
current-context: c
contexts: [{name: c, context: {cluster: c, namespace: pods}}]
clusters: [{name: c, cluster: {server: URL}}]
"""
OURS = {"app.kubernetes.io/managed-by": "shardwright"}
DEFAULT = {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
PODS, SETS = "/api/v1/namespaces/pods/pods", "/apis/apps/v1/namespaces/pods/statefulsets"


def stateful_set(shard, template):
    metadata = {"labels": {"shardwright/shard": shard, **OURS}, "generation": 1}
    return {"metadata": metadata, "spec": {"replicas": 1, "template": template}}


def test_a_cluster_that_serves_is_removed_only_with_consent(tmp_path: Path) -> None:
    with api_server() as there:
        there.put(f"{PODS}/cache-shard-1-0", POD)
        there.put(f"{SETS}/cache-shard-1", {})
        (tmp_path / "config").write_text(CONFIG.replace("URL", there.url))
        known = environment(SPEC.replace("resources:", f"kubeconfig: {tmp_path}/config\n  resources:"))
        with pytest.raises(ShardwrightError, match="may serve clients: cache-shard-1-0") as refused:
            run(known, Request(Command.REMOVE, reports=tmp_path), FrontEnd())
        assert (refused.value.code, writes(there)) == ("hazard-not-allowed", [])
        run(known, Request(Command.REMOVE, allow=("stops-servers",), reports=tmp_path), FrontEnd())
        assert writes(there) == [f"DELETE {SETS}/cache-shard-1"]


def test_a_dry_deploy_shows_the_plan_and_writes_nothing(tmp_path: Path) -> None:
    with api_server() as there:
        (tmp_path / "config").write_text(CONFIG.replace("URL", there.url))
        file = tmp_path / "cluster.yml"
        file.write_text(SPEC.replace("resources:", f"kubeconfig: {tmp_path}/config\n  resources:"))

        def previews():
            verbs = (["deploy", "--dry", "--full"], ["plan", "--full"])
            return [CliRunner().invoke(main, [*v, str(file)], env={"SHARDWRIGHT_PASSWORD": CANARY}) for v in verbs]

        assert [(one.exit_code, "[storage-class-missing]" in one.stderr) for one in previews()] == [(4, True)] * 2
        there.put("/apis/storage.k8s.io/v1/storageclasses/kept", {"metadata": DEFAULT, "reclaimPolicy": "Retain"})
        before, shown = dict(there.objects), previews()
        assert "StatefulSet cache-shard-1" in shown[0].stdout
        assert (shown[0].stdout, shown[0].exit_code) == (shown[1].stdout, 0)
        assert there.objects == before


SINCE_8 = SPEC.replace("settings: {", "settings: {dual-channel-replication-enabled: 'yes', ")


@pytest.mark.parametrize(("tag", "code"), [("7.2-alpine", 4), ("8.0", 0), ("latest", 0)])
def test_a_setting_that_the_image_lacks_is_refused(tmp_path: Path, tag: str, code: int) -> None:
    with api_server() as there:
        there.put("/apis/storage.k8s.io/v1/storageclasses/kept", {"metadata": DEFAULT, "reclaimPolicy": "Retain"})
        (tmp_path / "config").write_text(CONFIG.replace("URL", there.url))
        text = SINCE_8.replace("resources:", f"kubeconfig: {tmp_path}/config\n  resources:")
        (file := tmp_path / "cluster.yml").write_text(text.replace(":9.1", f":{tag}"))
        result = CliRunner().invoke(main, ["plan", str(file)], env={"SHARDWRIGHT_PASSWORD": CANARY})
        assert result.exit_code == code, result.output
        assert ("[engine-lacks-setting]" in result.stderr) == bool(code)


@pytest.mark.parametrize(
    ("line", "codes"), [("", ["engine-lacks-setting"]), ("dual-channel-replication-enabled yes", [])]
)
def test_a_pod_tells_the_version_of_its_image_for_a_new_setting(monkeypatch, line: str, codes: list[str]) -> None:
    deployment = deployed("standalone", {"kubernetes": {"image": "valkey/valkey:latest"}})
    files = deployment.api.objects["ConfigMap"]["cache"]["data"]
    deployment.api.change("ConfigMap", "cache", {"data": {"server.conf": f"{files['server.conf']}{line}\n"}})
    monkeypatch.setitem(ENGINES, "valkey/valkey:latest", ("valkey", "7.2.7"))
    error = deployment.deploy({"settings": {"dual-channel-replication-enabled": "yes"}}, dry=True).error
    assert ([error.code] if error else []) == codes


def test_clusters_of_one_name_in_two_namespaces_leave_each_other_their_nodes() -> None:
    with api_server() as there:
        for node in ("n1", "n2"):
            there.put(f"/api/v1/nodes/{node}", {})
        for namespace, ready in (("blue", "n1"), ("green", "n2"), ("blue", "n1")):
            api = Api(there.login, namespace, VirtualClock())
            label_nodes(api, node_labels(api), "cache", {ready})
        found = {node: dict(labels) for node, labels in node_labels(api).items()}
        assert found == {"n1": {"blue.shardwright/cache": "ready"}, "n2": {"green.shardwright/cache": "ready"}}


def test_a_changed_template_is_waited_for_until_kubernetes_has_seen_it() -> None:
    def seen(generation: int) -> None:
        there.put(f"{SETS}/a", {"metadata": {"generation": 2}, "status": {"observedGeneration": generation}})

    with api_server() as there:
        clock = VirtualClock()
        wait = PodWait(Api(there.login, "", clock), clock, "cache", no_progress)
        seen(1)
        clock.after(3, lambda: seen(2))
        wait.until_observed()
        assert clock.now() >= 3
        seen(1)
        with pytest.raises(ShardwrightError) as late:
            wait.until_observed()
        assert late.value.code == "template-not-observed"


@pytest.mark.parametrize(("code", "deleted"), [("spare-in-cluster", False), ("slots-uneven", True)])
def test_stateful_sets_stay_as_long_as_a_spare_is_in_the_cluster(code: str, deleted: bool) -> None:
    with api_server() as there:
        there.put(f"{SETS}/cache-shard-4", stateful_set("shard-4", POD))
        finding = Finding(code, Severity.WARNING, "cache-shard-4-0", "")
        platform_of(there).plan().finish(Report("cache", "valkey", (finding,), ()))
        assert (f"DELETE {SETS}/cache-shard-4" in there.asked) is deleted


@pytest.mark.parametrize(("existing", "directory"), [(None, "/"), ({"workingDir": "/"}, "/"), ({}, None)])
def test_only_stateful_sets_of_earlier_releases_work_in_the_directory_of_the_image(existing, directory) -> None:
    with api_server() as there:
        if existing is not None:
            template = {"spec": {"containers": [{"name": "server", **existing}]}}
            there.put(f"{SETS}/cache-shard-1", stateful_set("shard-1", template))
        assert platform_of(there).pod_template("cache-shard-2")["spec"]["containers"][0].get("workingDir") == directory


def test_labels_that_a_deploy_relies_on_and_nodes_without_a_namespace_are_refused() -> None:
    labels = (
        "labels: {app.kubernetes.io/instance: x, shardwright/shard: x, team: x}\n  nodes: [{name: n1}]\n  resources:"
    )
    with pytest.raises(SpecError) as refused:
        environment(SPEC.replace("resources:", labels))
    found = [(problem.code, problem.path) for problem in refused.value.problems]
    assert [code for code, _ in found] == ["field-missing", "label-reserved", "label-reserved"], found


def test_the_image_is_looked_for_where_k3s_has_it_also_beside_docker(tmp_path: Path) -> None:
    for name, digest in (("ctr", "of-docker"), ("k3s", "of-k3s")):
        (tmp_path / name).write_text(f"#!/bin/sh\necho 'wanted type sha256:{digest}'\n")
        (tmp_path / name).chmod(0o755)
    script = f"PATH={tmp_path}:$PATH\n{look(NodeImage('wanted', (), '', bytes, str))}"
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
    assert "image\tsha256:of-k3s\n" in done.stdout


def test_the_configuration_keeps_appendonly_until_the_servers_are_switched() -> None:
    """A pod that ends meanwhile must not start from an append-only file of long ago."""

    def said() -> list[str]:
        lines = there.objects[path]["data"]["server.conf"].splitlines()
        return [line for line in lines if "appendonly " in line]

    with api_server() as there:
        path = "/api/v1/namespaces/pods/configmaps/cache"
        there.put(path, {"metadata": {"labels": OURS}, "data": {"server.conf": "port 6379\nappendonly no\n"}})
        there.put("/apis/storage.k8s.io/v1/storageclasses/kept", {"metadata": DEFAULT, "reclaimPolicy": "Retain"})
        for shard in (1, 2, 3):
            for pod in (0, 1):
                there.put(f"{PODS}/cache-shard-{shard}-{pod}", POD)
        deploy = platform_of(there).plan()
        assert deploy.rollout.refusals == []
        deploy.start((), tuple, tuple)
        assert said() == ["# appendonly is being switched", "appendonly no"]
        deploy.finish(Report("cache", "valkey", (), ()))
        assert said() == ["appendonly yes"]


def test_a_class_that_deletes_data_with_its_claims_needs_consent() -> None:
    path = "/apis/storage.k8s.io/v1/storageclasses/fast"
    with api_server() as there:
        assert "no default StorageClass" in refusals_of(there)[0].message
        there.put(path, {"metadata": DEFAULT, "reclaimPolicy": "Delete"})
        assert "deletes-volumes: StorageClass fast deletes" in refusals_of(there)[0].message
        assert refusals_of(there, allowed=("deletes-volumes",)) == []
        there.put(path, {"metadata": DEFAULT, "reclaimPolicy": "Retain"})
        assert refusals_of(there) == []


@pytest.mark.parametrize(
    ("before", "code"), [("port 7000", "pod-port-changed"), ("port 0\ntls-port 6379", "tls-changed")]
)
def test_one_inspection_finds_independent_refusals_but_not_their_consequences(before, code):
    with api_server() as there:
        ours = {"labels": OURS}
        there.put("/api/v1/namespaces/pods/configmaps/cache", {"metadata": ours, "data": {"server.conf": before}})
        there.put("/api/v1/namespaces/pods/services/cache", {"metadata": {}})
        assert [refusal.code for refusal in refusals_of(there)] == [
            code,
            "storage-class-missing",
            "object-of-another",
        ]


def test_a_namespace_is_changed_only_with_consent_because_the_data_stays() -> None:
    with api_server() as there:
        claims, path = "/api/v1/persistentvolumeclaims", "/api/v1/namespaces/pods/persistentvolumeclaims"
        there.put(f"{claims}/data-cache-shard-1-0", {"metadata": {"namespace": "old"}})
        consent, no_class = refusals_of(there)
        assert "cache has its data in namespace old" in consent.message
        assert "allow=starts-second-cluster" in consent.hint
        assert no_class.code == "storage-class-missing"
        assert refusals_of(there, allowed=("starts-second-cluster",))[0].code == "storage-class-missing"
        there.put(f"{path}/data-cache-shard-1-0", {"spec": {"resources": {"requests": {"storage": "1Gi"}}}})
        assert [refusal.code for refusal in refusals_of(there)] == ["storage-class-missing"]


def test_a_restore_needs_no_consent_beside_another_namespace_or_released_volumes() -> None:
    with api_server() as there:
        there.put("/api/v1/persistentvolumeclaims/data-cache-shard-1-0", {"metadata": {"namespace": "staging"}})
        there.put("/api/v1/persistentvolumes/old", RELEASED)
        platform = platform_of(there)
        assert "starts-empty" in str(platform.plan().rollout.refusals)
        platform.spec = closed(environment()).spec
        assert [refusal.code for refusal in platform.plan().rollout.refusals] == ["storage-class-missing"]


def test_a_user_who_may_not_see_other_namespaces_is_warned():
    deployment = Deployment("standalone")
    deployment.fault = lambda _, target: 403 if target.startswith("/api/v1/persistentvolumeclaims") else None
    assert "namespaces-unknown" in [finding.code for finding in deployment.deploy().report.findings]


def test_a_release_needs_no_consent_beside_one_in_another_namespace() -> None:
    with api_server() as there:
        there.put("/api/v1/persistentvolumeclaims/data-cache-shard-1-0", {"metadata": {"namespace": "old"}})
        there.put(
            "/api/v1/namespaces/pods/configmaps/cache-spec", {"metadata": {"labels": {"shardwright/manages": "cache"}}}
        )
        assert [refusal.code for refusal in refusals_of(there)] == ["storage-class-missing"]


def test_two_clusters_of_one_name_never_share_the_directories_of_an_export() -> None:
    text = SPEC.replace("resources:", "namespace: pods\n  storage: {nfs: {server: nas, path: /export}}\n  resources:")
    volume = {"spec": {"nfs": {"server": "nas", "path": "/export/cache-shard-1-0"}}}
    with api_server() as there:
        there.put("/api/v1/persistentvolumeclaims/data-cache-shard-1-0", {"metadata": {"namespace": "old"}})
        there.put("/api/v1/persistentvolumes/old-cache-shard-1-0", volume)
        allowed = ("starts-second-cluster",)
        assert refusals_of(there, text.replace("/export", "/other"), allowed) == []
        assert "namespace old has its data in nas:/export" in refusals_of(there, text, allowed)[0].message
        release = {"metadata": {"labels": {"shardwright/manages": "cache"}}}
        there.put("/api/v1/namespaces/pods/configmaps/cache-spec", release)
        assert "namespace old has its data in nas:/export" in refusals_of(there, text)[0].message


@pytest.mark.parametrize(
    ("running", "wanted", "code"),
    [
        ("valkey/valkey:9.1.2", "valkey/valkey:8.1-alpine", "downgrades"),
        ("redis:7.4", "valkey/valkey:9.1", "upgrade-path"),
        ("redis:7.0", "valkey/valkey:9.1", "allow=switches-to-valkey"),
        ("redis:7.0", "redis:7.2", ""),
        ("valkey:8.1 valkey:9.1", "valkey:8.1", ""),
        ("valkey:9.1", "valkey:9", ""),
        ("valkey:9.1", "ours/valkey:1.0", ""),
    ],
)
def test_an_image_that_could_not_read_the_data_is_refused(running: str, wanted: str, code: str) -> None:
    pods = [PodState("pod", "1", "shard-1", "n1", True, False, "", image) for image in running.split()]
    with pytest.raises(ShardwrightError, match=code) if code else nullcontext():
        refuse_image_change(pods, wanted, ())
    if "allow" in code:
        refuse_image_change(pods, wanted, ("switches-to-valkey",))
        with pytest.raises(ShardwrightError, match=code):
            refuse_image_change([replace(pod, running=False) for pod in pods], wanted, ())


def test_running_pods_keep_their_ca_also_if_cluster_yml_names_another_secret() -> None:
    volume = {"name": "tls", "secret": {"secretName": "cache-tls"}}
    template = {"metadata": {}, "spec": {"containers": [{"name": "server"}], "volumes": [volume]}}
    with api_server() as there:
        there.put(f"{SETS}/cache-shard-1", stateful_set("shard-1", template))
        there.put("/api/v1/namespaces/pods/secrets/cache-tls", {"data": {"ca.crt": b64encode(b"ours").decode()}})
        messages = {}
        for ca in ("ours", "of mine"):
            platform = platform_of(
                there, SPEC.replace("resources:", "namespace: pods\n  resources:") + "tls: {secret: mine}\n"
            )
            platform.certificates = Certificates(ca, "mine", {}, ("", ""))
            messages[ca] = " ".join(refusal.message for refusal in platform.plan().rollout.refusals)
        assert "trust a CA" not in messages["ours"]
        assert "trust a CA other than mine" in messages["of mine"]
