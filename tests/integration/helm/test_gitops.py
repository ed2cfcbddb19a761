"""Aliases and pruning on a real Kubernetes. tests/kit/pods/pruning.py stands in for Argo CD and Flux."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest
import redis
import yaml
from tests.kit.pods.helm import needs_helm, parent_chart, release_of, values_of
from tests.kit.pods.pruning import at_risk, live_objects
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.pods.tool_image import import_release
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900), needs_helm]
STANDALONE = (MODE[0], "mode: standalone")
KEYS = {f"key-{n}": n for n in range(300)}
WAIT = ("--wait", "--timeout=180s")
OWN_NAME = "{{ .Release.Name }}-{{ .Chart.Name }}"
SYNC = "argocd.argoproj.io/sync-options"


@pytest.fixture(scope="module")
def old(kubernetes, tool_image, tmp_path_factory) -> tuple[Path, str]:
    return import_release(kubernetes.lab, tmp_path_factory.mktemp("release"), "0.5.0")


@pytest.fixture
def release(kubernetes, tool_image, tmp_path):
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        yield release


def server(pods, service):
    address = pods.kubectl("get", "service", service, "-ojsonpath={.spec.clusterIP}")
    return redis.Redis(address, password=CANARY, socket_timeout=10)


def containers(pods):
    selector = "-lshardwright/shard,app.kubernetes.io/instance=cache"
    return set(pods.kubectl("get", "pods", selector, "-ojsonpath={..containerID}").split())


def start_parent(release, chart, image, *words, cluster_admin=False, **aliases):
    """Install or upgrade the release `cache` of a parent chart. `aliases` has more fields of each cluster."""
    values = {}
    for alias, fields in aliases.items():
        values[alias] = yaml.safe_load(values_of(release.pods.directory / "cluster.yml", image))
        values[alias]["cluster"] |= fields
    file = release.pods.directory / "parent.yaml"
    file.write_text(yaml.safe_dump(values))
    return release.start(
        "upgrade", "--install", "cache", str(chart), f"--values={file}", *words, cluster_admin=cluster_admin
    )


def test_aliases_that_shared_a_server_under_0_5_0_get_one_each(release, old, tool_image, tmp_path):
    pods, (old_chart, old_image) = release.pods, old
    pods.write(STANDALONE)
    pages = {"settings": {"maxmemory": "50mb", "maxmemory-policy": "allkeys-lru"}}
    queue = {"settings": {"maxmemory": "50mb", "maxmemory-policy": "noeviction"}}
    old_parent = parent_chart(tmp_path / "old/app", "pages", "queue", chart=old_chart)
    release.finish(start_parent(release, old_parent, old_image, *WAIT, cluster_admin=True, pages=pages, queue=queue))
    assert len(pods.uids()) == 1
    server(pods, "cache").mset(KEYS)
    before = containers(pods)

    parent = parent_chart(tmp_path / "new/app", "pages", "queue")
    refusal = start_parent(release, parent, tool_image, pages=pages, queue=queue).communicate(timeout=100)[0]
    assert "pages and queue both name the cluster cache" in refusal

    pods.put_secret("cache-login", password=CANARY)
    pages |= {"name": OWN_NAME, "security": {"password": {"secret": "{{ .Release.Name }}-login/password"}}}
    release.finish(start_parent(release, parent, tool_image, *WAIT, pages=pages, queue=queue))
    assert server(pods, "cache").info()["maxmemory_policy"] == "noeviction"
    assert server(pods, "cache-pages").info()["maxmemory_policy"] == "allkeys-lru"
    assert server(pods, "cache-pages").dbsize() == 0
    for application in ("cache", "cache-pages"):
        assert at_risk(live_objects(pods), application) == set()

    renamed = parent_chart(tmp_path / "renamed/app", "pages", "jobs")
    release.finish(start_parent(release, renamed, tool_image, pages=pages, jobs=queue | {"name": OWN_NAME}))
    hint = ("get", "configmap/cache-jobs-status", "--ignore-not-found", "-ojsonpath={.data.hint}")
    wait_for(lambda: "set cluster.name back to cache." in pods.kubectl(*hint), limit=120)
    assert len(pods.uids()) == 2

    release.finish(release.start("rollback", "cache", "1", *WAIT, cluster_admin=True))
    assert containers(pods) == before
    assert server(pods, "cache").dbsize() == len(KEYS)


def test_a_release_of_0_5_0_is_protected_without_a_restart_and_stays_so(release, old, tool_image):
    """Sentinels with TLS restart if the Secret with their certificate looks new."""
    pods, chart = release.pods, release.chart
    pods.write(MODE, ("engine:", "tls: true\nengine:"))
    release.chart, release.tool_image = str(old[0]), old[1]
    release.run("install")
    risks = at_risk(live_objects(pods), "cache")
    for name in ("StatefulSet cache-server", "PersistentVolumeClaim data-cache-server-0", "Secret cache-tls"):
        assert f"Argo CD prunes {name}" in risks
    before = containers(pods)

    pods.kubectl("annotate", "configmap/cache-status", "shardwright/paused=true")
    release.chart, release.tool_image = chart, tool_image
    release.finish(release.start_with_values("upgrade"))
    wait_for(lambda: not at_risk(live_objects(pods), "cache"), "the paused reconciler protects all", limit=120)
    pods.kubectl("annotate", "configmap/cache-status", "shardwright/paused-")
    release.run("upgrade")
    assert containers(pods) == before

    release.finish(release.start("rollback", "cache", "1", *WAIT, cluster_admin=True))
    assert "0.5.0" in pods.kubectl("exec", "deployment/cache-reconciler", "--", "shardwright", "--version")
    assert containers(pods) == before
    assert at_risk(live_objects(pods), "cache") == set()


def test_members_get_their_users_once_helm_has_no_revision_of_0_5_0(release, old, tool_image):
    pods, new = release.pods, (release.chart, tool_image)

    def logins():
        return {server.config_get("masteruser")["masteruser"] for server in pods.clients()}

    pods.write(MODE)
    release.chart, release.tool_image = str(old[0]), old[1]
    release.run("install")
    before = containers(pods)
    release.chart, release.tool_image = new
    release.run("upgrade")
    release.run("upgrade", interval=301)
    release.finish(release.start("rollback", "cache", "1", *WAIT, cluster_admin=True))
    assert [server.acl_users() for server in pods.clients()] == [["default"]] * 3

    release.finish(release.start_with_values("upgrade", "--history-max=1", *WAIT))
    release.finish(release.start_with_values("upgrade", "--history-max=1", *WAIT))
    assert logins() == {""}  # Helm keeps the revision that an upgrade replaces
    release.run("upgrade")
    assert logins() == {f"shardwright:member:replication:cache.{pods.space}"}
    assert containers(pods) == before


def test_a_deploy_protects_from_the_first_moment_and_gives_way_to_the_user(release, tmp_path):
    pods = release.pods

    def deploy(*changes):
        pods.write(STANDALONE, *changes)
        code, output = pods.run("deploy")
        assert code == 0, output
        return output

    def options(name):
        return json.loads(pods.kubectl("get", name, "-ojsonpath={.metadata.annotations}"))[SYNC]

    watch = (f"--namespace={pods.space}", "get", "statefulsets", "--watch", r'-ojsonpath={.metadata.annotations}{"\n"}')
    log = tmp_path / "versions"
    with log.open("w") as file, subprocess.Popen(pods.lab.kubectl_command(*watch), stdout=file) as watcher:
        try:
            deploy()
            before = containers(pods)
            assert "nothing was changed" in deploy()
            deploy(("size: 1Gi", "size: 500Mi"))  # replaces the StatefulSet, so its pod has no owner for a moment
        finally:
            watcher.terminate()
    assert {"Prune=false" in line for line in log.read_text().splitlines()} == {True}
    assert "Prune=false" in options("pod/cache-server-0")

    patch = {"kind": "Service", "metadata": {"annotations": {SYNC: "Prune=confirm"}}}
    own_options = ("  storage:", f"  patches: [{patch}]\n  storage:")
    deploy(own_options)
    assert options("service/cache") == "Prune=confirm"
    assert "nothing was changed" in deploy(own_options)

    pods.kubectl("annotate", "pvc,secrets,statefulsets", "--all", f"{SYNC}-")
    assert "protection from pruning" in pods.run("drift")[1]
    deploy()
    assert at_risk(live_objects(pods), "cache") == set()
    assert containers(pods) == before

    pods.kubectl("annotate", "pvc", "--all", f"{SYNC}-")
    code, output = pods.run("remove", "--allow", "stops-servers")
    assert code == 0, output
    assert at_risk(live_objects(pods), "cache") == set()
