"""The PodMonitors and alert rules that real Helm renders. promtool judges the rules."""

from __future__ import annotations

import json
import re
import subprocess

import pytest
import yaml
from tests.kit.monitoring.alerts import FAULTS, healthy, in_namespace, require_alerts, without
from tests.kit.pods.helm import CHART, HELM, needs_helm
from tests.kit.projects.environments import SHARDWRIGHT

pytestmark = needs_helm
VALUES = """\
image: registry.example.com/shardwright:1
cluster:
  engine: valkey
  kubernetes: {image: docker.io/valkey/valkey:9.1}
  security: {open: true}
monitoring: {podMonitor: true, rules: true, labels: {release: "1"}}
"""
EXPORTER = "--set=cluster.exporter.image=exporter:1"


@pytest.fixture
def helm(tmp_path):
    def run(*words):
        (tmp_path / "values.yaml").write_text(VALUES)
        done = subprocess.run([HELM, *words, CHART, f"--values={tmp_path}/values.yaml"], capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run


@pytest.fixture
def render(helm):
    def run(release, *words, namespace="a"):
        objects = filter(None, yaml.safe_load_all(helm("template", f"--namespace={namespace}", *words, release)))
        return {(one["kind"], one["metadata"]["name"]): one for one in objects}

    return run


@pytest.fixture
def rules(render, tmp_path):
    def write(release, *words, namespace="a"):
        found = render(release, *words, namespace=namespace)["PrometheusRule", f"{release}-reconciler"]
        (file := tmp_path / f"{namespace}-{release}.yml").write_text(json.dumps(found["spec"]))
        return file

    return write


def test_each_fault_fires_once_beside_other_releases(rules, tmp_path):
    files = [rules("cache"), rules("cache", namespace="b"), rules("ha", "--set=paused=true")]
    faults = {name: fault for name, fault in FAULTS.items() if "beside healthy clusters" in name}
    never_seen = in_namespace("a", without(healthy(), "shardwright_reconcile")) | in_namespace("b", healthy())
    require_alerts(tmp_path, files, faults | {"never scraped": (never_seen, {"RedisReconcilerAbsent"})})


def test_the_rules_need_no_shardwright_on_the_machine_of_their_reader(rules):
    (group,) = json.loads(rules("cache").read_text())["groups"]
    actions = {rule["annotations"]["action"] for rule in group["rules"]}
    assert "kubectl -n a exec deployment/cache-reconciler -- shardwright verify /etc/shardwright" in actions
    assert [action for action in actions if action.startswith("shardwright")] == []


@pytest.mark.long
def test_each_monitor_selects_only_its_own_pods_and_labels_them_with_their_cluster(render, tmp_path):
    pods, monitors = {}, {}
    for release in ("on", "other"):
        objects = render(release, EXPORTER, namespace="2026")
        monitors |= {name: one for (kind, name), one in objects.items() if kind == "PodMonitor"}
        (spec,) = (one["data"]["cluster.yml"] for one in objects.values() if "cluster.yml" in one.get("data", {}))
        (tmp_path / "cluster.yml").write_text(spec)
        subprocess.run([SHARDWRIGHT, "render", tmp_path, f"--out={tmp_path}/{release}"], check=True, timeout=120)
        deployed = (one for file in (tmp_path / release).glob("*.yaml") for one in yaml.safe_load_all(file.read_text()))
        pods[f"{release}-servers"] = next(one for one in deployed if one["kind"] == "StatefulSet")["spec"]["template"]
        pods[f"{release}-reconciler"] = objects["Deployment", f"{release}-reconciler"]["spec"]["template"]
    assert monitors.keys() == pods.keys()
    for name, monitor in monitors.items():
        wanted, endpoint = monitor["spec"]["selector"]["matchLabels"], monitor["spec"]["podMetricsEndpoints"][0]
        assert [its for its, pod in pods.items() if wanted.items() <= pod["metadata"]["labels"].items()] == [name]
        containers = (*pods[name]["spec"].get("initContainers", ()), *pods[name]["spec"]["containers"])
        assert endpoint["port"] in {port["name"] for one in containers for port in one.get("ports", ())}
        (source,) = next(one["sourceLabels"] for one in endpoint["relabelings"] if one["targetLabel"] == "cluster")
        labels = pods[name]["metadata"]["labels"]
        discovered = {f"__meta_kubernetes_pod_label_{re.sub('[./]', '_', key)}": labels[key] for key in labels}
        assert discovered[source] == name.partition("-")[0]
        assert (monitor["metadata"]["namespace"], monitor["metadata"]["labels"]["release"]) == ("2026", "1")


def test_without_exporters_it_scrapes_the_reconciler_and_without_the_value_nothing(render):
    assert [name for kind, name in render("cache") if kind == "PodMonitor"] == ["cache-reconciler"]
    assert {kind for kind, _ in render("cache", "--set=monitoring=null")} & {"PodMonitor", "PrometheusRule"} == set()
