"""A release that names only shardwright's image, from its install to a restore. No registry has `REGISTRY`."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import redis
import yaml
from tests.kit.engines.releases import FIXED
from tests.kit.pods.deployment import lost_writes
from tests.kit.pods.helm import CHART, Release, needs_helm, release_of
from tests.kit.pods.helm_backups import CLAIM, await_status, remove_with_data, run_job
from tests.kit.pods.helm_release import KEYS
from tests.kit.pods.official_images import import_posing
from tests.kit.projects.environments import logs_in
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1500), needs_helm]
REGISTRY = "shardwright.invalid"
DEFAULT = yaml.safe_load((CHART / "default-images.yaml").read_text())["valkey"]
IMAGE = DEFAULT.replace("docker.io", REGISTRY)
BACKUPS = {"cluster": {"backup": {"to": "/backups"}}, "backups": CLAIM}
TRUSTED = "--set=cluster.security.trusted_network=true"
"""What helm.md tells to add where, as in the lab, no NetworkPolicy is enforced."""


def helm(release: Release, verb: str, chart: Path, **more: object) -> str:
    file = release.pods.directory / "values.yaml"
    file.write_text(json.dumps({"image": release.tool_image, "global": {"imageRegistry": REGISTRY}, **more}))
    options = (f"--values={file}", TRUSTED, "--wait", "--timeout=300s")
    return release.finish(release.start(verb, "cache", str(chart), *options))


def follow_notes(release: Release, notes: str) -> str:
    """Read the password as the notes say."""
    (words,) = re.findall(r"kubectl (.* get secret .*)", notes)
    line = f"{' '.join(release.pods.lab.kubectl_command())} {words}"
    return subprocess.run(["sh", "-c", line], capture_output=True, text=True, check=True, timeout=60).stdout


def keys(release: Release, password: str) -> dict[str, str]:
    with redis.RedisCluster(host=release.pods.address(), password=password, decode_responses=True) as client:
        return dict(zip(KEYS, client.mget_nonatomic([*KEYS]), strict=True))


def images(release: Release) -> set[str]:
    return {*release.pods.kubectl("get", "statefulsets", "--output=jsonpath={..containers[0].image}").split()}


def test_the_password_and_the_image_of_the_first_install_stay(kubernetes, tool_image: str, tmp_path: Path) -> None:
    first, later = (shutil.copytree(CHART, tmp_path / name) for name in ("first", "later"))
    defaults = later / "default-images.yaml"
    defaults.write_text(defaults.read_text().replace(DEFAULT, "docker.io/valkey/valkey:10.0.0"))
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        pods = release.pods
        for node in kubernetes.lab.nodes:  # in place of a pull
            node.exec("ctr", "--namespace=k8s.io", "images", "tag", "--force", pods.image, IMAGE)

        password = follow_notes(release, helm(release, "install", first))
        servers = pods.uids()
        assert len(password) == 48
        assert images(release) == {IMAGE}
        assert not logs_in(pods.address(), 6379, "another")
        with redis.RedisCluster(host=pods.address(), password=password) as client:
            client.mset_nonatomic(KEYS)

        helm(release, "upgrade", later, **BACKUPS)
        assert images(release) == {IMAGE}
        assert "300 keys" in run_job(pods, "backup")
        pods.kubectl("exec", "deployment/cache-reconciler", "--", "shardwright", "deploy", "/etc/shardwright")
        assert images(release) == {IMAGE}

        release.finish(release.start("rollback", "cache", "1", "--wait", "--timeout=300s"))
        assert keys(release, password) == KEYS

        release.uninstall()
        assert follow_notes(release, helm(release, "install", later)) == password
        assert images(release) == {IMAGE}
        assert pods.uids() == servers
        public = pods.kubectl("logs", "deployment/cache-reconciler") + pods.kubectl("get", "events,cm", "-ojson")
        assert password not in public

        pods.kubectl("delete", "secret", "cache-password")
        (tmp_path / "FILE").write_text(password)
        (words,) = re.findall(r"kubectl (create secret .*=)FILE", await_status(release, "hint", "create secret"))
        assert pods.kubectl("get", "secret", "cache-password", "--ignore-not-found") == ""
        kubernetes.lab.kubectl(*f"{words}{tmp_path}/FILE".split())
        await_status(release, "phase", "Proved")

        remove_with_data(release)
        helm(release, "install", first, **BACKUPS, restore={"from": "/backups"})
        assert keys(release, password) == KEYS


def test_the_reconciler_patches_the_default_image_for_good(kubernetes, tool_image: str, tmp_path: Path) -> None:
    variant = f"run{os.urandom(2).hex()}"  # the nodes keep the images of earlier runs
    first = import_posing(kubernetes.lab, tmp_path, f"9.1.0-{variant}", "9.1.0")
    chart = shutil.copytree(CHART, tmp_path / "chart")
    defaults = chart / "default-images.yaml"
    defaults.write_text(defaults.read_text().replace(DEFAULT, first))
    values = {"global": {}, "interval": 10, "cluster": {"kubernetes": {"imagePullPolicy": "Never"}}}
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        pods = release.pods
        password = follow_notes(release, helm(release, "install", chart, **values))
        await_status(release, "warnings", "ErrImageNeverPull")
        assert release.status()["phase"] == "Proved"
        assert images(release) == {first}

        def versions() -> set[str]:
            return {client.info("server")["valkey_version"] for client in pods.clients(password)}

        patch = import_posing(kubernetes.lab, tmp_path, f"{FIXED}-{variant}", FIXED)
        with writing(6379, password, pods.address(), pause=0.02) as writer:
            helm(release, "upgrade", chart, **values | {"interval": 11})  # a new reconciler tries again
            wait_for(lambda: "security fixes" not in release.status()["warnings"], "the roll", limit=400)
            wait_for(lambda: images(release) == {patch} and release.status()["phase"] == "Proved", limit=400)
        assert versions() == {FIXED}
        assert "first proves the cluster as it is" in pods.kubectl("get", "events", "-ojson")
        assert writer.failed == []
        assert lost_writes(pods.address(), writer.acknowledged, password) == 0

        servers = pods.uids()
        release.finish(release.start("rollback", "cache", "1", "--wait", "--timeout=300s"))
        assert images(release) == {patch}
        assert pods.uids() == servers
        release.uninstall()
