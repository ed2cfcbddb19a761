"""Nodes are prepared for pods of the bundled engine, and nothing is left of a lab that was killed half made."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.kubernetes import KubernetesCluster, KubernetesLab
from tests.kit.kubernetes.node_ssh import ssh_to_nodes
from tests.kit.projects.environments import SHARDWRIGHT

pytestmark = [pytest.mark.long, pytest.mark.kubernetes, pytest.mark.timeout(300)]

SPEC = """\
name: cache
platform: kubernetes
engine: bundled
security: {{open: true, trusted_network: true}}
kubernetes:
  namespace: bundled
  kubeconfig: {kubeconfig}
  storage: {{provisioner: lab/local}}
"""


def test_the_bundled_engine_reaches_nodes_by_ssh_and_runs_without_a_registry(
    kubernetes: KubernetesCluster, tmp_path: Path
) -> None:
    if kubernetes.lab is None:
        pytest.skip("the nodes of a cluster that somebody else runs are not ours to change")
    lab, pages = kubernetes.lab, "/sys/kernel/mm/transparent_hugepage/enabled"
    lab.kubectl("create", "namespace", "bundled")
    lab.node("n2").exec("sh", "-c", f"echo always >{pages}")
    with ssh_to_nodes(lab, tmp_path) as ssh:
        file = tmp_path / "cluster.yml"
        file.write_text(SPEC.format(kubeconfig=kubernetes.kubeconfig) + ssh.nodes())
        command = [str(SHARDWRIGHT), "deploy", str(file), "--data", f"reports={tmp_path / 'reports'}"]
        command += ["--data", "allow=starts-second-cluster"]  # other tests leave volumes that Kubernetes still deletes
        dry = subprocess.run([*command, "--dry"], capture_output=True, text=True, timeout=100)
        assert (dry.returncode, lab.node("n2").exec("cat", pages).stdout) == (0, "always\n"), dry.stderr
        assert "transparent huge pages to madvise" in dry.stdout
        first = subprocess.run(command, capture_output=True, text=True, timeout=200)
        again = subprocess.run(command, capture_output=True, text=True, timeout=100)
        lab.node("n3").exec("sh", "-c", f"echo always >{pages}")
        words = [str(SHARDWRIGHT), "drift", str(file), "--json"]
        drift = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=100)
        told = subprocess.run(words[:-1], cwd=tmp_path, capture_output=True, text=True, timeout=100)
        typed = [str(SHARDWRIGHT), *shlex.split(advised("drift-node", told.stdout, "shardwright"))[1:]]
        mended = subprocess.run(typed, cwd=tmp_path, capture_output=True, text=True, timeout=200)

    assert first.returncode == again.returncode == 0, f"{first.stdout}\n{first.stderr}\n{again.stderr}"
    rows = json.loads(drift.stdout)["drift"]
    assert [row["subject"] for row in rows if row["code"] == "drift-node"] == ["n3"], drift.stdout
    assert (mended.returncode, lab.node("n3").exec("cat", pages).stdout) == (0, "madvise\n"), mended.stderr
    for node in lab.nodes:
        images = node.exec("ctr", "-n=k8s.io", "images", "list").stdout.splitlines()
        assert [("pinned=pinned" in line) for line in images if line.startswith("shardwright.invalid/valkey")] == [True]
    assert lab.node("n2").exec("cat", pages).stdout == "madvise\n"
    claimed = lab.kubectl("get", "pv", "-o=jsonpath={.items[?(@.spec.storageClassName=='bundled-cache')].spec}")
    assert claimed.count('"persistentVolumeReclaimPolicy":"Retain"') == 6
    address = lab.kubectl("-n=bundled", "get", "service", "cache", "-o=jsonpath={.spec.clusterIP}")
    with redis.RedisCluster(host=address, socket_timeout=10) as client:
        assert client.set("key", "value")
        assert client.cluster_info()["cluster_slots_ok"] == "16384"
    lab.kubectl("delete", "namespace", "bundled", "--wait=false")  # for other tests, its claims are a second cluster


def test_a_lab_killed_half_made_is_removed_without_a_trace() -> None:
    if reason := KubernetesLab.available():
        pytest.skip(reason)
    lab = KubernetesLab(f"killed-{os.getpid()}")
    words = [sys.executable, "-m", "tests.kit.kubernetes", "--lab", lab.name]
    making = subprocess.Popen([*words, "up", "1"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    log = lab.home / "n1/kubelet.log"
    end = time.monotonic() + 60
    while not log.exists() and time.monotonic() < end:
        time.sleep(0.05)
    making.send_signal(signal.SIGKILL)
    making.wait()
    assert log.exists(), "the lab's kubelet was not started within 60 s"
    prefix = f"swk{json.loads((lab.home / 'network.json').read_text())['index']}"
    before = traces(lab.home, prefix)
    assert all(before.values()), before

    subprocess.run([*words, "down"], check=True, timeout=60)

    assert traces(lab.home, prefix) == {kind: [] for kind in before}
    assert str(lab.home) not in Path("/proc/mounts").read_text()
    assert not lab.home.exists()


def traces(home: Path, prefix: str) -> dict[str, list[str]]:
    """What there is of a lab on this machine: processes that see its files, and what carries the names of its network."""
    processes = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if str(home) in (process / "mountinfo").read_text():
                processes.append((process / "comm").read_text().strip())
    return {
        "processes": processes,
        "links": [path.name for path in Path("/sys/class/net").glob(f"{prefix}*")],
        "namespaces": [path.name for path in Path("/run/netns").glob(f"{prefix}-*")],
        "cgroups": [str(path) for top in ("", "*/") for path in Path("/sys/fs/cgroup").glob(f"{top}{prefix}-*")],
    }
