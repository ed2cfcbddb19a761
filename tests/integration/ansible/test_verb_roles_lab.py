"""The roles restart, stop, start, prune and drill on a host with systemd, through Ansible's ssh and `become`."""

import json

import pytest
import redis
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, client

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]

SPEC = """\
name: roles
engine: bundled
shards: 3
replicas: 1
spread: none
ssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}}}
hosts: [{{name: node, address: {host.address}, instances: 6}}]
settings: {{maxmemory: 64mb, cluster-node-timeout: 3000}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""
KEYS = {f"key:{number}": str(number) for number in range(500)}


def test_one_play_runs_all_five_and_the_keys_stay(lab, tmp_path):
    (host,) = lab.fresh(1)
    project = Played(tmp_path, SPEC.format(host=host))
    assert (done := project.shardwright("deploy", ".")).proved, done
    with redis.RedisCluster(host.address, 6379, password=CANARY) as writer:
        writer.mset_nonatomic(KEYS)
    before = client(host.address, 6384).info()["run_id"]

    roles = [
        {"role": "shardwright.deploy.stop", "shardwright_allow": ["stops-servers"]},
        {"role": "shardwright.deploy.start"},
        {"role": "shardwright.deploy.restart", "shardwright_servers": ["node:6379"]},
        {"role": "shardwright.deploy.prune"},
        {"role": "shardwright.deploy.drill", "shardwright_confirm_drill": "roles"},
    ]
    playbook = tmp_path / "play.yml"
    playbook.write_text(json.dumps([{"hosts": "shardwright", "gather_facts": False, "roles": roles}]))
    done = project.play(playbook=playbook, timeout=600)
    assert (done.code, done.counted("changed")) == (0, {"node": 4}), done  # prune finds nothing
    assert client(host.address, 6384).info()["run_id"] != before
    with redis.RedisCluster(host.address, 6379, password=CANARY, decode_responses=True) as reader:
        assert reader.mget_nonatomic([*KEYS]) == [*KEYS.values()]
