"""What keeps the pods of two deployments apart: their logins, and what a start drops from their files."""

from __future__ import annotations

import os
import subprocess
from base64 import b64decode
from pathlib import Path

import pytest
import yaml
from tests.kit.pods.pod_specs import SPEC, pods

OWN = """\
sentinel myid 1234
sentinel monitor cache cache-server-0.a.svc 6379 2
sentinel config-epoch cache 3
sentinel known-replica cache cache-server-14.a.svc 6379
sentinel known-sentinel cache cache-server-1.a.svc 26379 5678
"""
FOREIGN = """\
sentinel known-replica cache cache-server-1.b.svc 6379
sentinel known-sentinel cache my-cache-server-1.a.svc 26379 9876
"""


def files(kind: str, mode: str) -> dict[str, str]:
    spec = SPEC.replace("kubernetes:\n", f"mode: {mode}\nkubernetes:\n  namespace: a\n")
    return next(yaml.safe_load(manifest.text)["data"] for manifest in pods(spec) if manifest.kind == kind)


@pytest.mark.parametrize(
    ("mode", "file", "line"),
    [
        ("cluster", "server.conf", "masteruser shardwright:member:replication:cache.a"),
        ("sentinel", "server.conf", "masteruser shardwright:member:replication:cache.a"),
        ("sentinel", "sentinel.conf", "sentinel sentinel-user shardwright:member:sentinel:cache.a"),
    ],
)
def test_logins_name_the_deployment_and_its_namespace(mode: str, file: str, line: str) -> None:
    assert line in b64decode(files("Secret", mode)[file]).decode().splitlines()


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (OWN, OWN),
        (OWN + FOREIGN, OWN),
        (OWN.replace("server-0.a", "server-0.b"), "sentinel myid 1234\n"),
        ("replicaof cache-server-1.a.svc 6379\n", "replicaof cache-server-1.a.svc 6379\n"),
        ("replicaof cache-server-1.b.svc 6379\n", "replicaof 127.0.0.1 0\n"),
        (OWN + "sentinel current-epoch 0\n", OWN + "sentinel current-epoch 0\n"),
        (OWN + "sentinel known-repl", OWN + "sentinel known-repl"),
        (OWN.replace(" cache ", " 0 "), OWN.replace(" cache ", " 0 ")),
    ],
    ids=["own", "foreign-members", "foreign-primary", "own-replica", "foreign-replica", "no-failover", "cut", "name-0"],
)
def test_a_start_forgets_only_the_members_of_other_deployments(tmp_path: Path, before: str, after: str) -> None:
    functions = files("ConfigMap", "sentinel")["pod.sh"].partition("\ncase ${1-} in")[0]
    (file := tmp_path / "started.conf").write_text(before)
    variables = {"PATH": os.environ["PATH"], "HOSTNAME": "cache-server-2"}
    subprocess.run(["sh", "-c", f'{functions}\nforget_strangers "$1"', "sh", file], env=variables, check=True)
    assert file.read_text() == after
