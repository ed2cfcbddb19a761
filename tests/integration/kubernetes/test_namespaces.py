"""Helm releases of one name in two namespaces, and namespaces that are restored from a backup of Kubernetes."""

import re

import pytest
import redis
from tests.kit.pods.dead_node import VALUES, has_all_replicas, until
from tests.kit.pods.deployment import lost_writes
from tests.kit.pods.helm import needs_helm, release_of
from tests.kit.pods.namespace_backup import NamespaceBackup
from tests.kit.pods.reconciling import members
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.projects.environments import CANARY, NEXT, logs_in

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1200), needs_helm]
KEYS = {f"key-{n}": f"value-{n}" for n in range(300)}
AOF = ("aof: false", "aof: true, fsync: always")
ALONE = (MODE[0], "mode: standalone")


def restore(release, backup):
    """The restored status says `Proved` from the start, so this waits for a proof of the new volumes."""
    backup.lose_namespace()
    backup.restore()
    until(release, lambda: "restored-" in release.status()["volumes"], "a proof of the restored volumes", limit=240)


def restore_without_data(release, backup):
    backup.lose_namespace()
    backup.restore(with_data=False)
    until(release, lambda: "starts-empty@" in release.status()["hint"], "the question", limit=240)


def test_a_restored_cluster_heals_without_a_consent(kubernetes, tool_image, tmp_path):
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        pods = release.pods
        pods.write(AOF)
        release.run("install", **VALUES)
        with redis.RedisCluster(pods.address(), password=CANARY) as client:
            client.mset_nonatomic(KEYS)
        restore(release, NamespaceBackup(pods))
        assert (lost_writes(pods.service(), KEYS), has_all_replicas(members(pods))) == (0, True)


def test_restored_sentinels_heal_but_only_with_their_data(kubernetes, tool_image, tmp_path):
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        pods = release.pods
        pods.write(AOF, MODE)
        release.run("install", **VALUES)
        (primary,) = (client for client in pods.clients() if client.role()[0] == b"master")
        primary.mset(KEYS)
        backup = NamespaceBackup(pods)
        restore(release, backup)
        assert [client.dbsize() for client in pods.clients()] == [len(KEYS)] * 3
        restore_without_data(release, backup)


def test_sentinels_that_are_restored_without_secrets_take_a_new_password(kubernetes, tool_image, tmp_path):
    with release_of(kubernetes.lab, tool_image, tmp_path) as release:
        pods = release.pods
        pods.write(AOF, MODE, ("security: {password: {env: SHARDWRIGHT_PASSWORD}}", ""))
        pods.put_secret("cache-password", password=CANARY)  # as if the reconciler had made it
        release.run("install", **VALUES)
        (primary,) = (client for client in pods.clients() if client.role()[0] == b"master")
        primary.mset(KEYS)
        backup = NamespaceBackup(pods)
        backup.objects = [one for one in backup.objects if one["kind"] != "Secret"]
        backup.lose_namespace()
        backup.restore()
        until(release, lambda: "a new password works" in release.status()["hint"], "the hint", limit=240)

        (words,) = re.findall(r"kubectl (create secret .*=)FILE", release.status()["hint"])
        (tmp_path / "FILE").write_text(NEXT)
        kubernetes.lab.kubectl(*f"{words}{tmp_path}/FILE".split())
        until(release, lambda: "restored-" in release.status()["volumes"], "a proof of the restored volumes", limit=240)
        clients = pods.clients(NEXT)
        assert [client.dbsize() for client in clients] == [len(KEYS)] * 3
        for client in clients:
            assert not logs_in(client.get_connection_kwargs()["host"], 6379, CANARY)


def test_a_release_is_installed_and_restored_beside_one_of_the_same_name(kubernetes, tool_image, tmp_path_factory):
    with (
        release_of(kubernetes.lab, tool_image, tmp_path_factory.mktemp("first")) as first,
        release_of(kubernetes.lab, tool_image, tmp_path_factory.mktemp("second")) as second,
    ):
        for release in (first, second):
            release.pods.write(AOF, ALONE)
            release.run("install", limit=120, **VALUES)
            assert release.pods.clients()[0].set("owner", release.pods.space, nx=True)
        restore(second, NamespaceBackup(second.pods))
        for release in (first, second):
            assert release.pods.clients()[0].get("owner").decode() == release.pods.space
