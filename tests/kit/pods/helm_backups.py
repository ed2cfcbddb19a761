"""The steps of docs/kubernetes/helm.md for backups and restores, for tests and the benchmark."""

from __future__ import annotations

import time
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
    code, output = pods.types("shardwright remove saved.yml --data confirm_data=cache")
    assert code == 0, output


def count_keys(pods: Pods) -> int:
    """The keys of all primaries."""
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        return int(client.dbsize(target_nodes=client.PRIMARIES))
