"""A cluster in pods that somebody made by hand keeps its users and disabled commands in the new pods."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest
import redis
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import import_engine, pods_of, start_by_hand
from tests.kit.projects.environments import SHARDWRIGHT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]
WORD = "made-by-hand-long-ago"


def test_clients_keep_their_user_in_the_new_pods(kubernetes: KubernetesCluster, tmp_path: Path) -> None:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    home = tmp_path / "taken"
    home.mkdir()
    with pods_of(kubernetes.lab, home, import_engine(kubernetes.lab, tmp_path), "users") as hand:

        def run(*words: str) -> subprocess.CompletedProcess[str]:
            env = {**os.environ, "KUBECONFIG": str(home / "deployer.kubeconfig"), "WORD": WORD}
            return subprocess.run([SHARDWRIGHT, *words], cwd=home, env=env, capture_output=True, text=True, timeout=500)

        lines = ('rename-command FLUSHALL ""', "user app on >shop-word ~shop:* +@all -@admin")
        made, _ = start_by_hand(hand, lines).communicate(timeout=300)
        assert "All 16384 slots covered" in made, made
        path = "--output=jsonpath={.items[*].status.podIP}"
        old = hand.kubectl("get", "pods", "--selector=app=redis", path).split()
        wait_for(lambda: all(redis.Redis(host=at).cluster("INFO")["cluster_state"] == "ok" for at in old))
        keys = {f"shop:{n}": str(n).encode() for n in range(100)}
        redis.RedisCluster(old[0], username="app", password="shop-word").mset_nonatomic(keys)
        adopt = ("adopt", "app=redis", "--namespace=users", "--name=taken", f"--directory={tmp_path}", "--force")
        assert "--drop user:app --drop user:default" in run(*adopt).stderr

        for address in old:
            redis.Redis(address).config_set("masterauth", WORD, "requirepass", WORD)
        for words in ((*adopt, "--password-env=WORD"), ("deploy", str(home), "--allow", "moves-most-slots")):
            done = run(*words)
            assert done.returncode == 0, done.stdout + done.stderr
        client = redis.RedisCluster(old[0], username="app", password="shop-word")
        assert client.mget_nonatomic([*keys]) == [*keys.values()]
        new = client.get_node_from_key("shop:1").host
        assert new not in old
        with pytest.raises(redis.exceptions.NoPermissionError):
            redis.Redis(new, password=WORD).flushall()
