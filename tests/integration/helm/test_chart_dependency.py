"""What `helm template` renders of the chart as a dependency. Like Argo CD, it can't look anything up."""

from __future__ import annotations

import json
import re
import subprocess

import pytest
import yaml
from tests.kit.pods.helm import HELM, needs_helm, parent_chart, rendered, template

pytestmark = needs_helm
OWN_NAME = "{{ .Release.Name }}-{{ .Chart.Name }}"


def alias(**fields):
    cluster = {"engine": "valkey", "kubernetes": {"image": "valkey:9"}, "security": {"open": True}}
    return {"image": "tool", "cluster": cluster | fields}


def render(chart, **values):
    words = [HELM, "template", "shop", chart, "--values=-"]
    return subprocess.run(words, input=json.dumps(values), capture_output=True, text=True, timeout=120)


def reconcilers(done):
    assert done.returncode == 0, done.stderr
    return sorted(
        one["metadata"]["name"] for one in yaml.safe_load_all(done.stdout) if one and one["kind"] == "Deployment"
    )


@pytest.fixture
def parent(tmp_path):
    return parent_chart(tmp_path / "app", "cache", "queue")


@pytest.mark.parametrize(
    ("cache", "queue"),
    [({}, {}), ({"name": "shop"}, {}), ({"name": "shop-cache"}, {"name": "{{ .Release.Name }}-cache"})],
)
def test_two_aliases_of_one_cluster_are_refused(parent, cache, queue):
    done = render(parent, cache=alias(**cache), queue=alias(**queue))
    assert done.returncode == 1
    assert "cache and queue both name the cluster shop" in done.stderr


def test_the_hint_gives_two_deployments(parent):
    (name,) = re.findall(r'cache\.cluster\.name: "(.*)"', render(parent, cache=alias(), queue=alias()).stderr)
    done = render(parent, cache=alias(name=name), queue=alias())
    assert reconcilers(done) == ["shop-cache-reconciler", "shop-reconciler"]


def test_the_dependencies_of_two_subcharts_are_compared(tmp_path):
    umbrella = parent_chart(tmp_path / "all", "web", "api", chart=parent_chart(tmp_path / "app", "shardwright"))
    done = render(umbrella, web={"shardwright": alias()}, api={"shardwright": alias()})
    assert "api.shardwright and web.shardwright both name the cluster shop" in done.stderr


def test_the_only_enabled_alias_keeps_the_name_of_the_release(parent):
    assert reconcilers(render(parent, cache=alias(), queue=alias() | {"enabled": False})) == ["shop-reconciler"]


def test_the_parent_knows_the_service_and_may_render_the_spec_again(parent):
    (parent / "templates/app.yaml").write_text("""\
kind: ConfigMap
host: {{ include "shardwright.serviceName" .Subcharts.queue }}
checksum: {{ include "app/charts/queue/templates/config-map.yaml" .Subcharts.queue | sha256sum }}
""")
    done = render(parent, cache=alias(name=OWN_NAME), queue=alias(name=OWN_NAME))
    assert reconcilers(done) == ["shop-cache-reconciler", "shop-queue-reconciler"]
    assert "host: shop-queue\n" in done.stdout


def test_templates_give_the_same_objects_as_the_names_themselves():
    values = """\
imagePullSecrets: ["NAME-pull"]
envFrom: [{secretRef: {name: "NAME-env"}}, {configMapRef: {name: more}}]
backups: {claim: {size: 1Gi}, envFrom: [{secretRef: {name: "NAME-restic"}}]}
restore: {from: /backups}
cluster:
  name: "NAME-redis"
  backup: {to: /backups}
  kubernetes: {imagePullSecrets: ["NAME-engine"]}
  tls: {secret: "NAME-tls"}
  security: {password: {secret: "NAME-login/new"}, previous: {secret: "NAME-old/old"}}
  users: {app: {role: app, password: {secret: "NAME-app/new"}, retired: {secret: "NAME-app/old"}}}
"""
    assert rendered(values.replace("NAME", "{{ .Release.Name }}")) == rendered(values.replace("NAME", "cache"))


def test_other_values_stay_text():
    assert '"{{ .Data }}"' in template("cluster: {kubernetes: {annotations: {secret: '{{ .Data }}'}}}").stdout


@pytest.mark.parametrize("field", ["name: '%s'", "tls: {secret: '%s'}", "security: {password: {secret: '%s/key'}}"])
def test_a_template_without_a_result_does_not_get_the_default(field):
    assert "gives no name" in template(f"cluster: {{{field % '{{ .Values.typo }}'}}}").stderr
