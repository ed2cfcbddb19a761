"""The fixture `release`, and the keys that tests write to it."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.helm import Release

KEYS = {f"key-{n}": f"value-{n}" for n in range(300)}


@pytest.fixture
def release(kubernetes: KubernetesCluster, tool_image: str, tmp_path: Path) -> Iterator[Release]:
    lab, space = kubernetes.lab, f"helm-{secrets.token_hex(3)}"
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), space) as pods:
        yield Release(pods, tool_image)
    lab.kubectl("delete", "clusterrole,clusterrolebinding", f"shardwright:{space}:cache", "--ignore-not-found")
