"""A cluster that the code of an earlier release has deployed on Kubernetes, and then today's code."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, import_engine, lost_writes, pods_of
from tests.kit.pods.helm import CHART, Release, needs_helm
from tests.kit.pods.sentinel_pods import MODE, SentinelPods, no_write_lost
from tests.kit.pods.tool_image import import_release
from tests.kit.projects.environments import CANARY, ROOT, SHARDWRIGHT
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for
from tests.released.record import RELEASES, check_out
from tests.released.upgrades import BEFORE_LAST, LAST, Picture, unannounced, warnings_in

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1200)]


def frozen(pods: Pods) -> dict[str, object]:
    """What must stay: the objects themselves, their selectors and addresses, and who may connect."""
    kinds = "services,statefulsets,poddisruptionbudgets,networkpolicies,persistentvolumeclaims,configmaps,secrets"
    found = {}
    for one in json.loads(pods.kubectl("get", kinds, "--output=json"))["items"]:
        spec = one.get("spec", {})
        fields = [spec.get(name) for name in ("selector", "podSelector", "clusterIP", "volumeName")]
        for_all = [port["port"] for rule in spec.get("ingress", ()) if "from" not in rule for port in rule["ports"]]
        found[f"{one['kind']} {one['metadata']['name']}"] = (one["metadata"]["uid"], fields, for_all)
    return found


def deploy_as_previewed(pods: Pods) -> set[str]:
    """Preview and deploy. Returns the pods that restarted, which must be those of the preview."""

    def uids() -> dict[str, str]:
        return {name[4:]: one["metadata"]["uid"] for name, one in pods.written().items() if name.startswith("Pod ")}

    before = uids()
    code, said = pods.run("plan", "--full")
    assert code == 0, said
    previewed = set(re.findall(r"restart (cache-shard-\d-\d)", said))
    code, deployed = pods.run("deploy")
    assert code == 0, deployed
    restarted = {name for name, uid in uids().items() if uid != before[name]}
    assert restarted == previewed, said
    return restarted


def test_data_names_selectors_and_allowed_clients_stay(kubernetes: KubernetesCluster, tmp_path: Path) -> None:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    if subprocess.run(["git", "cat-file", "-e", RELEASES["0.2.0"]], cwd=ROOT, check=False).returncode:
        pytest.skip("this checkout lacks the history with 0.2.0")
    package, keys = check_out("0.2.0", tmp_path / "0.2.0"), {f"key{n}": str(n) for n in range(1000)}
    old = [
        "env",
        f"PYTHONPATH={package.parent}",
        sys.executable,
        "-c",
        "from shardwright.frontends.cli import main; main()",
    ]
    (home := tmp_path / "cache").mkdir()
    with pods_of(kubernetes.lab, home, import_engine(kubernetes.lab, home), "from-0-2") as pods:
        role = (tmp_path / "0.2.0/docs/kubernetes-role.yaml").read_text().partition("\n---\n")[0]
        (home / "role.yaml").write_text(role)
        pods.kubectl("apply", "--filename", str(home / "role.yaml"))
        with pods.start_program(old, "deploy") as process:
            said = process.communicate(timeout=400)[0]
        assert process.returncode == 0, said
        assert "withdraw" not in pods.kubectl("get", "configmap", "cache", "--output=yaml"), (
            "another version has deployed"
        )
        with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
            client.mset_nonatomic({**keys})
        before = frozen(pods)
        assert before["NetworkPolicy cache"][2] == ["client"]

        with writing(6379, CANARY, pods.address()) as told:
            deploy_as_previewed(pods)
            assert {name: one for name, one in frozen(pods).items() if name in before} == before
            pods.write(("  storage:", "  annotations: {team: shop}\n  storage:"))
            assert len(deploy_as_previewed(pods)) == 6
        assert (told.failed, told.misread, len(told.acknowledged) > 100) == ([], [], True)
        assert (lost_writes(pods.address(), keys | told.acknowledged), len(pods.endpoints())) == (0, 6)
        code, said = pods.run("verify")
        assert (code, "may not list endpointslices" in " ".join(said.split())) == (0, True), said
        code, said = pods.run("drift")
        assert code == 0, said


@pytest.mark.long
def test_pods_of_0_4_0_get_the_default_buffers_without_a_restart(kubernetes, tmp_path: Path) -> None:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    if subprocess.run(["git", "cat-file", "-e", RELEASES["0.4.0"]], cwd=ROOT, check=False).returncode:
        pytest.skip("this checkout lacks the history with 0.4.0")
    old = ["env", f"PYTHONPATH={check_out('0.4.0', tmp_path / '0.4.0').parent}", str(SHARDWRIGHT)]
    (home := tmp_path / "cache").mkdir()
    with pods_of(kubernetes.lab, home, import_engine(kubernetes.lab, home), "from-0-4") as pods:

        def backlogs() -> set[int]:
            return {server.info("replication")["repl_backlog_size"] >> 20 for server in pods.clients()}

        def processes() -> set[str]:
            return {server.info("server")["run_id"] for server in pods.clients()}

        pods.write(("settings: {", "settings: {maxmemory: 2000mb, "))
        with pods.start_program(old, "deploy") as process:
            output = process.communicate(timeout=400)[0]
        assert (process.returncode, backlogs()) == (0, {10}), output
        before = processes()
        code, output = pods.run("deploy")
        assert (code, backlogs(), processes()) == (0, {20}, before), output


@pytest.mark.parametrize("version", [BEFORE_LAST, LAST])
def test_nothing_changes_unannounced(kubernetes, tmp_path: Path, version: str) -> None:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    old = ["env", f"PYTHONPATH={check_out(version, tmp_path / 'release').parent}", str(SHARDWRIGHT)]
    (home := tmp_path / "cache").mkdir()
    with pods_of(
        kubernetes.lab, home, import_engine(kubernetes.lab, home), f"from-{version.replace('.', '-')}"
    ) as pods:

        def picture() -> Picture:
            servers = {server.info("server")["run_id"]: server for server in pods.clients()}
            objects = json.loads(pods.kubectl("get", "configmaps,secrets,statefulsets,services", "--output=json"))
            contents = {}
            for one in objects["items"]:
                if not one["metadata"]["name"].endswith((".key-counts", ".password-history")):  # records of a run
                    contents[f"{one['kind']} {one['metadata']['name']}"] = one.get("data") or one.get("spec")
            return Picture.of(servers, dict.fromkeys(servers, True), contents)

        with pods.start_program(old, "deploy") as process:
            output = process.communicate(timeout=400)[0]
        assert process.returncode == 0, output
        shutil.rmtree(home / "reports", ignore_errors=True)
        before = picture()
        code, preview = pods.run("plan", "--full")
        assert code == 0, preview
        code, output = pods.run("deploy")
        assert code == 0, output
        assert f"shardwright {version} has deployed the pods last" in preview
        assert f"shardwright {version} has deployed the pods last" in output
        assert unannounced(before, picture(), warnings_in(output), preview) == set(), preview + output


def test_servers_of_0_7_0_get_their_watcher_by_one_roll_that_costs_no_write(kubernetes, tmp_path: Path) -> None:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    old = ["env", f"PYTHONPATH={check_out('0.7.0', tmp_path / 'release').parent}", str(SHARDWRIGHT)]
    (home := tmp_path / "cache").mkdir()
    with pods_of(kubernetes.lab, home, import_engine(kubernetes.lab, home), "watchers") as pods:
        pods.write(("aof: false", "aof: true"))
        with pods.start_program(old, "deploy") as process:
            output = process.communicate(timeout=400)[0]
        assert process.returncode == 0, output
        with keeping_writes(pods, "cluster"):
            assert deploy_as_previewed(pods) == set()  # it writes the new guard
            code, output = pods.run("drift")
            assert code == 0, output
            assert len(deploy_as_previewed(pods)) == 6
            assert deploy_as_previewed(pods) == set()
        for name in ("cache-shard-1-0", "cache-shard-1-1"):
            assert "links" in pods.shell(name, "head -n 1 /data/6379/.shardwright-running")


@needs_helm
def test_a_helm_release_of_0_7_0_gets_its_watchers_after_the_upgrade(kubernetes, tool_image, tmp_path: Path) -> None:
    chart, image = import_release(kubernetes.lab, tmp_path, "0.7.0")
    (home := tmp_path / "cache").mkdir()
    with pods_of(kubernetes.lab, home, import_engine(kubernetes.lab, home), "helm-watchers") as pods:
        pods.write(("aof: false", "aof: true"), MODE)
        release = Release(pods, image)
        release.chart = str(chart)
        release.run("install", limit=150)
        before = pods.uids()

        def is_rolled() -> bool:
            status = release.status()
            return status["phase"] == "Proved" and "last writes" not in status["warnings"]

        with keeping_writes(pods, "sentinel"):
            release.chart, release.tool_image = str(CHART), tool_image
            release.run("upgrade", interval=45)
            assert "last writes is put off" in release.status()["warnings"]
            assert pods.uids() == before
            wait_for(is_rolled, "the roll", limit=400)
        for name in ("cache-server-0", "cache-server-1"):
            assert "links" in pods.shell(name, "head -n 1 /data/6379/.shardwright-running")
        release.uninstall()


@pytest.fixture(scope="module")
def release_0_4_0(kubernetes, tool_image, tmp_path_factory) -> tuple[str, str]:
    """Its chart and its image."""
    chart, image = import_release(kubernetes.lab, tmp_path_factory.mktemp("release"), "0.4.0")
    return str(chart), image


@contextmanager
def keeping_writes(pods: Pods, mode: str) -> Iterator[None]:
    if mode == "sentinel":
        ha = SentinelPods(pods)
        ha.find_services()
        with ha.resolving(), no_write_lost(ha.client):
            yield
        return
    with writing(6379, CANARY, pods.address(), pause=0.02) as writes:
        yield
    assert (writes.failed, len(writes.acknowledged) > 100) == ([], True)
    assert lost_writes(pods.address(), writes.acknowledged) == 0


@needs_helm
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_a_helm_release_of_0_4_0_keeps_its_pods_data_names_and_values(
    kubernetes, tool_image, release_0_4_0, tmp_path: Path, mode: str
) -> None:
    """No server restarts, and no pod asks for more, so a full node still has room for all."""
    # 0.4.0 would take the claims of earlier tests for those of this release, until their namespaces are gone.
    wait_for(lambda: "Terminating" not in kubernetes.lab.kubectl("get", "namespaces"), "their end", limit=240)
    with pods_of(kubernetes.lab, tmp_path, import_engine(kubernetes.lab, tmp_path), f"helm-0-4-{mode}") as pods:

        def back_up(job: str) -> None:
            pods.kubectl("create", "job", job, "--from=cronjob/cache-backups")
            done = ("wait", f"job/{job}", "--for=condition=Complete", "--timeout=150s")
            pods.lab.kubectl(f"--namespace={pods.space}", *done, timeout=160)

        def in_reconciler(*words: str) -> str:
            return pods.kubectl("exec", "deployment/cache-reconciler", "--", *words)

        def picture() -> dict[str, object]:
            return {
                **{name: one for name, one in frozen(pods).items() if "cache-reconciler-" not in name},
                "spec": in_reconciler("cat", "/etc/shardwright/cluster.yml"),
                "values": json.loads(release.finish(release.start("get", "values", "cache", "-ojson"))) | {"image": ""},
                "containers": {
                    *pods.kubectl("get", "pods", "-lshardwright/shard", "-ojsonpath={..containerID}").split()
                },
                "templates": pods.kubectl("get", "statefulsets", "-ojsonpath={..spec.template}"),
                "requests": pods.kubectl("get", "deployment/cache-reconciler", "-ojsonpath={..resources}"),
            }

        pods.write(("engine:", "backup: {to: /backups}\nengine:"), *[MODE] * (mode == "sentinel"))
        release = Release(pods, "")
        values = {"clusterRole": True, "allow": ["deletes-volumes"], "backups": {"claim": {"size": "1Gi"}}}
        release.chart, release.tool_image = release_0_4_0
        release.run("install", limit=150, **values)
        assert "0.4.0" in in_reconciler("shardwright", "--version")
        assert "find_cause" not in pods.kubectl("get", "configmap/cache", "-oyaml"), "another version has deployed"
        with keeping_writes(pods, mode):
            back_up("before")
            before = picture()
            release.chart, release.tool_image = str(CHART), tool_image
            if mode == "cluster":  # then the defaults of new values are missing
                reuse = ("--reuse-values", f"--set=image={tool_image}", "--wait")
                release.finish(release.start("upgrade", "cache", release.chart, *reuse))
            else:
                release.run("upgrade", **values)
                # Without --reuse-values, the reconciler gets the smaller requests of this chart.
                before["requests"] = before["requests"].replace("100m", "25m").replace("192Mi", "100Mi")
            back_up("after")
        assert {name: one for name, one in picture().items() if name in before} == before
        status = release.status()
        assert (status["phase"], "(cluster.kubernetes.resources)" in status["warnings"]) == ("Proved", True), status
        release.uninstall()
