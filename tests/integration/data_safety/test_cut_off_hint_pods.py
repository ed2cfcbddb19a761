"""A primary's pod is replaced while a client writes to it, and no pod restarts. The hint is typed as printed."""

from __future__ import annotations

import time

import pytest
from tests.integration.kubernetes.pod_data import AOF, Cluster, data_of, does, environment, server
from tests.kit.failures.lost_writes import Record, await_demotion, await_watcher, unlink
from tests.kit.hints.advice import advised
from tests.kit.pods.helm import TENANT, Release, needs_helm
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]


def lose_writes(pods, names, tag, fail_over) -> Record:
    old, new = (server(pods, name) for name in names)
    record = Record(tag)
    record.before_the_cut(old)
    password = unlink(new)
    record.during_the_cut(old)
    await_watcher(data_of(pods, names[0]))
    fail_over()
    wait_for(lambda: new.role()[0] == "master", "the replica takes over", limit=120)
    new.config_set("masterauth", password)
    await_demotion(old)
    record.after_the_failover(new)
    return record


@needs_helm
def test_the_status_of_a_release_has_the_command_until_it_was_run(kubernetes, tool_image, tmp_path):
    with environment(kubernetes, tmp_path, AOF) as pods:
        release = Release(pods, tool_image)
        release.run("install", interval=20)
        cluster = Cluster(pods)
        cluster.write()
        names, uids = cluster.members(1), pods.uids()
        old, new = (server(pods, name) for name in names)
        record = lose_writes(pods, names, old.randomkey(), lambda: new.execute_command("CLUSTER FAILOVER TAKEOVER"))

        def warnings() -> str:
            time.sleep(2)  # kubectl takes much CPU
            return release.status().get("warnings", "")

        wait_for(lambda: "[newer-files-aside]" in warnings(), "the reconciler reports the files", limit=180)
        time.sleep(45)  # later deploys report them, too
        text = warnings().replace("[newer-files-aside]", "[newer-files-aside] hint: ")
        as_user_of_helm = f"kubectl --kubeconfig={pods.lab.kubeconfig} --as={TENANT}"
        line = advised("newer-files-aside", text, "kubectl exec")
        code, printed = pods.types(line.replace("kubectl", as_user_of_helm, 1))
        print(text, printed)
        assert code == 0, printed
        record.assert_served(next(one for one in (old, new) if one.role()[0] == "master"))
        wait_for(lambda: "[newer-files-aside]" not in warnings(), "the warning ends", limit=120)
        assert pods.uids() == uids


def test_a_deploy_and_a_verify_find_the_files_beside_sentinels(kubernetes, tmp_path):
    with environment(kubernetes, tmp_path, AOF, (MODE[0], f"replicas: 1\n{MODE[1]}")) as pods:
        does(pods, "deploy")
        names = sorted((f"cache-server-{n}" for n in range(2)), key=lambda name: server(pods, name).role()[0])
        old, new = (server(pods, name) for name in names)
        sentinel = type(old)(**{key: old.get_connection_kwargs()[key] for key in ("host", "password")}, port=26379)
        record = lose_writes(pods, names, "any", lambda: sentinel.execute_command("SENTINEL FAILOVER cache"))

        line = advised("newer-files-aside", does(pods, "deploy"), "shardwright import")
        assert advised("newer-files-aside", does(pods, "verify"), "shardwright import") == line
        with record.racing(new):
            code, printed = pods.types(line)
        assert code == 0, printed
        record.assert_served(new)
        assert "/aside/" not in does(pods, "deploy")
