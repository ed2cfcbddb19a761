"""Installs the chart with real Helm, in the namespace of a `Pods`."""

from __future__ import annotations

import os
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
import yaml
from tests.kit.kubernetes import KubernetesLab
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.projects.environments import CANARY, ROOT, SHARDWRIGHT
from tests.kit.waiting import wait_for

CHART = ROOT / "charts/shardwright"
HELM = os.environ.get("SHARDWRIGHT_TEST_HELM") or shutil.which("helm")
TENANT = "tenant"
needs_helm = pytest.mark.skipif(HELM is None, reason="there is no helm; scripts/test installs it")


def values_of(spec: Path, tool_image: str, **more: object) -> str:
    """Values with the cluster of this `cluster.yml`, without what the chart fills in. The password is in a Secret."""
    cluster = yaml.safe_load(spec.read_text().replace("{env: SHARDWRIGHT_PASSWORD}", "{secret: login/password}"))
    del cluster["name"], cluster["platform"], cluster["kubernetes"]["kubeconfig"], cluster["kubernetes"]["namespace"]
    return yaml.safe_dump({"image": tool_image, "imagePullPolicy": "Never", "cluster": cluster, **more})


def template(*values: str, release: str = "cache") -> subprocess.CompletedProcess[str]:
    """Run `helm template` with two images, and then these values, each given as YAML."""
    cluster = "{engine: valkey, kubernetes: {image: registry.example.com/valkey:9}}"
    with TemporaryDirectory() as directory:
        files = [Path(directory, f"{number}.yaml") for number in range(len(values) + 1)]
        for file, text in zip(files, (f"{{image: tool, cluster: {cluster}}}", *values), strict=True):
            file.write_text(text)
        words = [
            str(HELM),
            "template",
            release,
            str(CHART),
            "--namespace=redis",
            *(f"--values={file}" for file in files),
        ]
        return subprocess.run(words, capture_output=True, text=True, timeout=120)


def rendered(*values: str, release: str = "cache") -> list[dict]:
    """The objects of `template`, which must succeed."""
    done = template(*values, release=release)
    assert done.returncode == 0, done.stderr
    return [one for one in yaml.safe_load_all(done.stdout) if one]


def parent_chart(directory: Path, *aliases: str, chart: Path = CHART) -> Path:
    """Write an application's chart that has `chart` under these aliases. `ALIAS.enabled` is the condition of each."""
    name = yaml.safe_load((chart / "Chart.yaml").read_text())["name"]
    shutil.copytree(chart, directory / "charts" / name)
    (directory / "templates").mkdir()
    needs = [{"name": name, "version": "*", "alias": alias, "condition": f"{alias}.enabled"} for alias in aliases]
    about = {"apiVersion": "v2", "name": directory.name, "version": "1.0.0", "dependencies": needs}
    (directory / "Chart.yaml").write_text(yaml.safe_dump(about))
    return directory


class Release:
    """The release `cache`. Its values are made of the `cluster.yml` that `pods` has written.

    Helm runs as `TENANT`, who has only the built-in role `admin` in the namespace. The cluster's administrator takes
    over once the values have had `clusterRole`, and for the charts up to 0.5.0, whose Role no tenant may grant.
    """

    def __init__(self, pods: Pods, tool_image: str) -> None:
        self.pods, self.tool_image = pods, tool_image
        self.chart = subprocess.check_output([SHARDWRIGHT, "chart"], text=True, timeout=60).strip()
        pods.put_secret("login", password=CANARY)
        self.has_cluster_role = False
        if not pods.kubectl("get", "rolebinding", TENANT, "--ignore-not-found"):
            pods.kubectl("create", "rolebinding", TENANT, "--clusterrole=admin", f"--user={TENANT}")

    def start(self, *words: str, cluster_admin: bool = False) -> subprocess.Popen[str]:
        """Start Helm. Set `cluster_admin` to install a chart up to 0.5.0, or to roll back to one."""
        line = [str(HELM), f"--kubeconfig={self.pods.lab.kubeconfig}", f"--namespace={self.pods.space}", *words]
        if not (cluster_admin or self.has_cluster_role):
            line.append(f"--kube-as-user={TENANT}")
        return subprocess.Popen(
            line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )

    def start_with_values(self, verb: str, *words: str, **more: object) -> subprocess.Popen[str]:
        """Start `helm install` or `helm upgrade`. `more` are values beside `cluster`."""
        if not any("trusted_network" in file.read_text() for file in Path(self.chart).glob("*.json")):
            self.pods.drop_trust()
        file = self.pods.directory / "values.yaml"
        file.write_text(values_of(self.pods.directory / "cluster.yml", self.tool_image, **more))
        self.has_cluster_role |= bool(more.get("clusterRole"))
        version = yaml.safe_load(Path(self.chart, "Chart.yaml").read_text())["version"]
        is_old = version in ("0.3.0", "0.4.0", "0.5.0")
        return self.start(verb, "cache", self.chart, f"--values={file}", *words, cluster_admin=is_old)

    def finish(self, process: subprocess.Popen[str]) -> str:
        """Wait for Helm, which must succeed without a crash of the reconciler. Returns its output."""
        restarts = ("get", "pods", "--selector=shardwright/manages", "--output=jsonpath={..restartCount}")
        for _ in range(70):
            with suppress(subprocess.TimeoutExpired):
                process.wait(timeout=10)
                break
            if {*self.pods.kubectl(*restarts).split()} - {"0"}:
                break
        process.kill()
        said = process.communicate()[0]
        assert process.returncode == 0, said + self.troubles()
        return said

    def run(self, verb: str, limit: int = 300, **more: object) -> str:
        """Install or upgrade, and wait as Helm does. Returns its output."""
        return self.finish(self.start_with_values(verb, "--wait", f"--timeout={limit}s", **more))

    def uninstall(self) -> None:
        """Uninstall, and wait until the reconciler is gone. Helm's own wait can end before that."""
        self.finish(self.start("uninstall", "cache"))
        wait_for(lambda: not self.pods.kubectl("get", "pods", "--selector=shardwright/manages", "-oname"), limit=200)

    def status(self) -> dict[str, str]:
        """What the reconciler reports; empty before it does."""
        found = self.pods.kubectl("get", "configmap", "cache-status", "--ignore-not-found", "--output=yaml")
        return yaml.safe_load(found)["data"] if found else {}

    def troubles(self) -> str:
        """The pods and the reconciler's log, for the message of a failed test."""
        logs = self.pods.lab.kubectl_command(f"--namespace={self.pods.space}", "logs", "deployment/cache-reconciler")
        done = subprocess.run([*logs, "--tail=60"], capture_output=True, text=True, timeout=60)
        return self.pods.kubectl("get", "pods", "--output=wide") + done.stdout + done.stderr


@contextmanager
def release_of(lab: KubernetesLab, tool_image: str, directory: Path) -> Iterator[Release]:
    """A release that is not installed yet, in a new namespace. At the end, its pods and claims are deleted at once."""
    space = f"helm-{secrets.token_hex(3)}"
    with pods_of(lab, directory, import_engine(lab, directory), space) as pods:
        release = Release(pods, tool_image)
        try:
            yield release
        finally:
            print(release.troubles(), pods.kubectl("events", "--for=configmap/cache-status"))  # shown after a failure
            pods.kubectl("delete", "deployments,statefulsets,pods,pvc", "--all", "--grace-period=1", "--wait=false")
            lab.kubectl("delete", "clusterrole,clusterrolebinding", f"shardwright:{space}:cache", "--ignore-not-found")
