"""The packaged chart and its image form a cluster. The values name no image of shardwright."""

from __future__ import annotations

import secrets
from pathlib import Path

import pytest
import redis
import yaml
from tests.kit.kubernetes import KubernetesCluster, worker
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.helm import Release, needs_helm, values_of
from tests.kit.projects.environments import CANARY

pytestmark = [pytest.mark.long, pytest.mark.kubernetes, pytest.mark.timeout(3000), needs_helm]


def test_a_secret_and_helm_install_make_a_cluster(dist: Path, kubernetes: KubernetesCluster, tmp_path: Path) -> None:
    lab = kubernetes.lab
    (archive,), (chart,) = dist.glob("shardwright-image-*.tar"), dist.glob("shardwright-chart-*.tgz")
    name, _, digest = (dist / "image.txt").read_text().strip().partition("@")
    for node in lab.nodes:  # in place of a pull
        worker.import_image(node, archive)
        node.exec("ctr", "--namespace=k8s.io", "images", "tag", "--force", name, f"{name.rpartition(':')[0]}@{digest}")

    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), f"release-{secrets.token_hex(3)}") as pods:
        release = Release(pods, "")
        pods.write(("engine:", "shards: 3\nreplicas: 0\nengine:"))
        values = yaml.safe_load(values_of(pods.directory / "cluster.yml", ""))
        del values["image"]
        file = tmp_path / "values.yaml"
        file.write_text(yaml.safe_dump(values))
        release.finish(release.start("install", "cache", str(chart), f"--values={file}", "--wait", "--timeout=600s"))
        assert pods.whole()
        with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
            client.mset_nonatomic({f"key-{n}": n for n in range(100)})
        inside = ("exec", "deployment/cache-reconciler", "--")
        saved = pods.kubectl(*inside, "shardwright", "backup", "/etc/shardwright", "--to=/tmp/backups")
        assert "100 keys" in saved, "the bundled engine runs in the image"
