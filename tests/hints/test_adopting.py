"""A cluster can't be adopted. Its owner types the commands of the hints, one after the other, and then it can."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner
from tests.kit.hints.advice import advised
from tests.kit.loopback.adopting import KEPT, PASSWORD, adopt, made_by_hand, settled
from tests.kit.loopback.clusters import Lab, lab, nodes_of
from tests.kit.waiting import wait_for

from shardwright.frontends.cli import main

pytestmark = [
    pytest.mark.engine,
    pytest.mark.skipif(shutil.which("redis-cli") is None, reason="redis-cli is not installed"),
]


def types(line: str) -> None:
    environ = {**os.environ, "REDISCLI_CLUSTER_YES": "1"}
    done = subprocess.run(line.split(), env=environ, capture_output=True, text=True, timeout=500, check=False)
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr


def assert_adopted(made: Lab, directory: Path, replicas: int) -> None:
    wait_for(lambda: adopt(made, directory, at=0).exit_code == 0, "adopt accepts the cluster", 60)
    text = (directory / "taken/cluster.yml").read_text()
    assert ("\nshards: 3" in text, f"\nreplicas: {replicas}" in text) == (True, True), text


@pytest.mark.long
@pytest.mark.timeout(600)  # redis-cli moves one slot at a time
def test_a_third_primary_gets_slots(tmp_path: Path) -> None:
    with lab(tmp_path / "s", 6, settings=KEPT) as made:
        for n, slots in enumerate(((0, 8191), (8192, 16383))):
            made[n].execute_command("CLUSTER", "SET-CONFIG-EPOCH", n + 1)
            made[n].execute_command("CLUSTER", "ADDSLOTSRANGE", *slots)
        made[0].execute_command("CLUSTER", "MEET", "127.0.0.1", made.ports[1])
        wait_for(lambda: all(made[n].cluster("info")["cluster_state"] == "ok" for n in range(2)), "they have met")
        printed = adopt(made, tmp_path, at=0).output
        add = advised("adopt-too-few-shards", printed, "redis-cli --cluster add-node")
        types(add.replace("HOST:PORT", f"127.0.0.1:{made.ports[2]}"))
        wait_for(lambda: all(made[n].cluster("info")["cluster_state"] == "ok" for n in range(3)), "it has joined")
        wait_for(lambda: all(len(nodes_of(made[n])) == 3 for n in range(3)), "all know it")
        types(advised("adopt-too-few-shards", printed, "redis-cli --cluster rebalance"))
        assert_adopted(made, tmp_path, replicas=0)


@pytest.mark.long
def test_an_open_slot_a_dead_node_and_uneven_replicas_are_mended_in_turn(tmp_path: Path) -> None:
    with lab(tmp_path / "s", settings=KEPT) as made:
        made_by_hand(made, follows="012")
        ids = [made[n].execute_command("CLUSTER", "MYID") for n in range(6)]
        made[0].execute_command("CLUSTER", "SETSLOT", 7, "MIGRATING", ids[1])
        types(advised("adopt-not-whole", adopt(made, tmp_path).output, "redis-cli"))
        settled(made, 3)
        made.servers[5].kill()
        forget = advised("adopt-member-silent", adopt(made, tmp_path).output, "CLUSTER FORGET").split()[:2]
        for n in range(5):
            made[n].execute_command(*forget, ids[5])
        remove = advised("adopt-replicas-uneven", adopt(made, tmp_path).output, "redis-cli")
        for replica in ids[3:5]:
            types(remove.replace("ID-OF-THE-REPLICA", replica))
        assert_adopted(made, tmp_path, replicas=0)


def test_with_the_password_the_servers_answer(tmp_path: Path) -> None:
    (tmp_path / "password").touch(0o600)
    (tmp_path / "password").write_text(PASSWORD)
    with lab(tmp_path / "s", 3, replicas=0, password=PASSWORD, settings=KEPT) as made:
        made[0].execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        words = ["adopt", f"127.0.0.1:{made.ports[0]}", "--directory", str(tmp_path)]
        option = advised("adopt-no-view", CliRunner().invoke(main, words).output, "--password-file")
        done = CliRunner().invoke(main, [*words, *option.replace("FILE", str(tmp_path / "password")).split()])
        assert "[adopt-too-few-shards]" in done.output
