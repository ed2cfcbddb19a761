"""The steps of docs/kubernetes/helm.md for backups and restores, for tests and the benchmark."""

from __future__ import annotations

import re
import secrets
import subprocess
import time
import urllib.request
from datetime import UTC, datetime, timedelta

import redis
from tests.kit.pods.deployment import Pods
from tests.kit.pods.helm import Release
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

CLAIM = {"claim": {"size": "1Gi"}}


def write_spec(pods: Pods, backup: str, *changes: tuple[str, str], replicas: int = 0) -> None:
    """Write a `cluster.yml` with these fields in its section `backup`."""
    pods.write(("engine:", f"replicas: {replicas}\nbackup: {{{backup}}}\nengine:"), *changes)


def daily(minutes: int) -> str:
    """The fields for a daily backup to /backups, due in so many minutes.

    A CronJob that exists already makes up for a time that has just passed.
    """
    return f'to: /backups, at: "{datetime.now(UTC) + timedelta(minutes=minutes):%H:%M}"'


def await_status(release: Release, key: str, text: str, limit: float = 400) -> str:
    """Wait until a key of the status has this text. Returns its value."""
    values = [""]

    def has_text() -> bool:
        time.sleep(1)  # each look starts kubectl
        values.append(release.status().get(key, ""))
        return text in values[-1]

    try:
        wait_for(has_text, limit=limit)
    except AssertionError:
        logs = release.pods.kubectl("logs", "--selector=shardwright/job", "--tail=20", "--prefix", "--ignore-errors")
        raise AssertionError(f"{key} lacks {text!r}: {release.status()}\n{release.troubles()}\n{logs}") from None
    return values[-1]


def remove_with_data(release: Release) -> None:
    """Uninstall, and delete the servers with their claims. It does not wait until these are gone."""
    pods = release.pods
    spec = pods.kubectl("exec", "deployment/cache-reconciler", "--", "cat", "/etc/shardwright/cluster.yml")
    (pods.directory / "saved.yml").write_text(spec)
    release.uninstall()
    code, output = pods.types("shardwright remove saved.yml --data delete_data=cache")
    assert code == 0, output


def count_keys(pods: Pods) -> int:
    """The keys of all primaries."""
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        return int(client.dbsize(target_nodes=client.PRIMARIES))


def metrics(pods: Pods) -> dict[str, float]:
    address = pods.kubectl("get", "pods", "--selector=app.kubernetes.io/component=reconciler", "-ojsonpath={..podIP}")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{address.split()[0]}:8080/metrics", timeout=30) as response:
        lines = response.read().decode().splitlines()
    return {re.split("[ {]", line)[0]: float(line.split()[-1]) for line in lines if line.startswith("shardwright_")}


def log_of(pods: Pods, job: str) -> str:
    time.sleep(1)  # tests ask again and again, and each look starts kubectl
    return pods.kubectl("logs", f"--selector=job-name={job}", "--tail=100", "--ignore-errors")


def may(pods: Pods, account: str, right: str) -> bool:
    user = f"--as=system:serviceaccount:{pods.space}:{account}"
    words = pods.lab.kubectl_command(f"--namespace={pods.space}", "auth", "can-i", user, *right.split())
    answer = subprocess.run(words, capture_output=True, text=True, timeout=60).stdout.strip()
    return {"yes": True, "no": False}[answer]


def run_job(pods: Pods, kind: str) -> str:
    """Run a backup or a drill now. Returns its log."""
    job = f"{kind}-{secrets.token_hex(2)}"
    pods.kubectl("create", "job", job, f"--from=cronjob/cache-{kind}s")

    def phases() -> set[str]:
        time.sleep(1)  # each look starts kubectl
        return {*pods.kubectl("get", "pods", f"--selector=job-name={job}", "-ojsonpath={..phase}").split()}

    wait_for(lambda: phases() & {"Succeeded", "Failed"}, f"the end of {job}", limit=300)
    log = log_of(pods, job)
    assert phases() == {"Succeeded"}, log
    return log
